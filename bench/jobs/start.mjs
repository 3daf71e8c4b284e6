// Measures start-up time and heap. Run each function in a fresh process, because the first import also loads
// Node.js built-in modules.
async function measureTimeAndHeap(work) {
  globalThis.gc()
  const heapBefore = process.memoryUsage().heapUsed
  const startedAt = performance.now()
  const result = await work()
  const elapsedMs = performance.now() - startedAt
  globalThis.gc()
  return { result, ms: elapsedMs, heap: process.memoryUsage().heapUsed - heapBefore }
}

export async function client() {
  const { ms, heap } = await measureTimeAndHeap(() => import('ioredis'))
  return { clientMs: ms, clientHeap: heap }
}

export async function ours({ url }) {
  const importResult = await measureTimeAndHeap(() => import('../holdfast.mjs'))
  const { Redis } = await import('ioredis')
  const redis = new Redis(url)
  await redis.ping()
  // Time the constructor too, because it may load more code.
  const constructResult = await measureTimeAndHeap(() => new importResult.result.Holdfast(redis))
  const firstLockResult = await measureTimeAndHeap(() => constructResult.result.lock('bench:start').acquire())
  await firstLockResult.result.release()
  await constructResult.result.close()
  redis.disconnect()
  return {
    oursMs: importResult.ms + constructResult.ms,
    lockMs: firstLockResult.ms,
    oursHeap: importResult.heap + constructResult.heap,
  }
}
