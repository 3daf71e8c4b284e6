import { AsyncResource } from 'node:async_hooks'

const rootContext = new AsyncResource('HoldfastRoot')
// Open-handle detectors, such as Jest's, would report a live resource. A destroyed one keeps its context.
rootContext.emitDestroy()

/**
 * Runs `work` in the async context in which the library was loaded. Use it to start a timer or a connection that serves
 * the whole instance, which would otherwise keep the request that first needed it in memory, and add to its trace.
 */
export function inRootContext<T>(work: () => T): T {
  return rootContext.runInAsyncScope(work)
}
