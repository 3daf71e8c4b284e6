// Measures start-up time and heap. Run each function in a fresh process, because the first import also loads
// Node.js built-in modules.
async function timed(work) {
  globalThis.gc()
  const heap = process.memoryUsage().heapUsed
  const startedAt = performance.now()
  const result = await work()
  const ms = performance.now() - startedAt
  globalThis.gc()
  return { result, ms, heap: process.memoryUsage().heapUsed - heap }
}

export async function client() {
  const { ms, heap } = await timed(() => import('ioredis'))
  return { clientMs: ms, clientHeap: heap }
}

export async function ours({ url }) {
  const imported = await timed(() => import('../holdfast.mjs'))
  const { Redis } = await import('ioredis')
  const redis = new Redis(url)
  await redis.ping()
  // Construction counts, so that code which is loaded only then is timed, too.
  const constructed = await timed(() => new imported.result.Holdfast(redis))
  const first = await timed(() => constructed.result.lock('bench:start').acquire())
  await first.result.release()
  await constructed.result.close()
  redis.disconnect()
  return {
    oursMs: imported.ms + constructed.ms,
    lockMs: first.ms,
    oursHeap: imported.heap + constructed.heap,
  }
}
