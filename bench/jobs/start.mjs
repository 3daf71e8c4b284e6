// What a fresh process needs until it has its first lock. To be asked once.
async function timed(work) {
  const begun = performance.now()
  const result = await work()
  const ms = performance.now() - begun
  globalThis.gc()
  return { result, ms, heap: process.memoryUsage().heapUsed }
}

export async function start({ url }) {
  const before = await timed(() => undefined)
  const client = await timed(() => import('ioredis'))
  const redis = new client.result.Redis(url)
  await redis.ping()
  const connected = await timed(() => undefined)
  // Construction counts, so that code which is loaded only then is timed, too.
  const ours = await timed(async () => new (await import('../holdfast.mjs')).Holdfast(redis))
  const holdfast = ours.result
  const first = await timed(() => holdfast.lock('bench:start').acquire())
  await first.result.release()
  await holdfast.close()
  redis.disconnect()
  return {
    clientMs: client.ms,
    oursMs: ours.ms,
    lockMs: first.ms,
    clientHeap: client.heap - before.heap,
    oursHeap: ours.heap - connected.heap,
  }
}
