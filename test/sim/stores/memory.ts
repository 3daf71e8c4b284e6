/** Shares a memory store between simulated processes. Operations take no time, and only notifications can be late. */
import { AsyncResource } from 'node:async_hooks'
import { MemoryStore } from '../../../src/stores/memory/store.ts'
import { currentProcess, type SimProcess } from '../core/process.ts'
import type { Simulation } from '../core/simulation.ts'

/** Where every copy of the library looks for the store of `memory:<name>`. */
const registry = globalThis as Record<symbol, Map<string, { store: MemoryStore }> | undefined>

export class SimulatedMemory extends MemoryStore {
  /** Decides whether a notification to this client is lost. */
  losesMessage: (client: SimProcess) => boolean = () => false

  /** Becomes the store `memory:<name>` until the simulation ends. The clocks of its clients must not drift. */
  constructor(simulation: Simulation, name: string) {
    const process = simulation.spawn(name)
    super({
      now: () => simulation.nowMs,
      uptime: () => simulation.nowMs,
      wall: () => simulation.wallMs,
      setTimer: (callback, delayMs) => ({
        cancel: process.after(delayMs, callback),
        keepAlive: () => undefined,
      }),
    })
    const stores = (registry[Symbol.for('holdfast.memory-stores')] ??= new Map())
    stores.set(name, { store: this })
    simulation.defer(() => stores.delete(name))
  }

  override listen(...[topic, listener]: Parameters<MemoryStore['listen']>): () => void {
    return this.#subscribe(listener, (deliver) => super.listen(topic, deliver))
  }

  override overhear(...[listener]: Parameters<MemoryStore['overhear']>): () => void {
    return this.#subscribe(listener, (deliver) => super.overhear(deliver))
  }

  /** Makes notifications events of the subscriber's process, so that a paused or killed one does not get them. */
  #subscribe<Args extends unknown[]>(
    listener: (...args: Args) => void,
    subscribe: (deliver: (...args: Args) => void) => () => void,
  ): () => void {
    const client = currentProcess() as SimProcess
    const notify = AsyncResource.bind(listener)
    let isOpen = true
    const unsubscribe = subscribe((...args) => {
      if (client.state === 'killed') unsubscribe()
      else if (!this.losesMessage(client))
        client.after(client.link.latencyMs, () => (isOpen ? notify(...args) : undefined))
    })
    return () => {
      isOpen = false
      unsubscribe()
    }
  }
}
