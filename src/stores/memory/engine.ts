import { globMatcher } from '../../util/glob.ts'
import { recordSend, type Delivery } from '../../engine/delivery.ts'
import { objectHandlers } from '../../engine/model-handlers.ts'
import type {
  KeyEvent,
  KeyEventListener,
  KeyTopic,
  Engine,
  WakeNotification,
  Subscription,
  Topic,
  StoreTraits,
} from '../../engine/engine.ts'
import type { Handlers, Operation, ReplyOf } from '../../engine/operations.ts'
import type { MemoryStore } from './store.ts'
import { presenceClientIds, presenceHandlers, serverHandlers, watchHandlers } from './handlers.ts'

const HANDLERS: Handlers<Operation, [MemoryStore], false> = {
  ...objectHandlers,
  ...serverHandlers,
  ...presenceHandlers,
  ...watchHandlers,
}
/**
 * The handler table with its types erased. Indexing the typed table with a generic operation would produce a
 * union type that is too large for the compiler.
 */
const UNTYPED_HANDLERS: Readonly<Record<string, unknown>> = HANDLERS

type Handler<O extends Operation> = (operation: O, store: MemoryStore) => ReplyOf<O>

/**
 * The engine that keeps locks in the memory of this process, for unit tests and single-process programs. It
 * runs the reference implementations in `engine/model`.
 */
export class MemoryEngine implements Engine {
  readonly name = 'memory'
  readonly keyPrefix: string
  readonly traits: StoreTraits = {}
  readonly #store: MemoryStore
  readonly #detachFromStore: () => void

  constructor(store: MemoryStore, keyPrefix = '') {
    this.keyPrefix = keyPrefix
    this.#store = store
    this.#detachFromStore = store.open()
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    recordSend(delivery, this.#store.clock.now())
    delivery.atMostOnce = delivery.sends === 1
    // The type of `HANDLERS` guarantees that the handler matches the operation, but the compiler cannot infer that
    // here.
    const handler: unknown = UNTYPED_HANDLERS[operation.op]
    const reply = (handler as Handler<O>)(operation, this.#store)
    return new Promise<ReplyOf<O>>((resolve) => {
      resolve(reply)
    })
  }

  subscribe(topic: Topic, listener: (notification: WakeNotification) => void): Subscription {
    const { family, name, owner } = topic
    const close = this.#store.listen(topic, listener)
    const closeSharedListener =
      owner === undefined ? undefined : this.#store.listen({ family, name }, listener)
    return {
      live: Promise.resolve(true),
      close: () => {
        close()
        closeSharedListener?.()
      },
    }
  }

  subscriberCount(topic: Topic): Promise<number> {
    return Promise.resolve(this.#store.audience(topic))
  }

  subscribeToKeys({ kind, name }: KeyTopic, listener: KeyEventListener): Subscription {
    const matches = kind === 'pattern' ? globMatcher(name) : undefined
    const onEvent = (event: KeyEvent): void => {
      if (matches?.(event.key) ?? true) listener(event)
    }
    const close = this.#store.overhear(onEvent, kind === 'pattern' ? undefined : name)
    return { live: Promise.resolve(true), close }
  }

  async *scanNames(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    yield await Promise.resolve(this.#store.names().filter(globMatcher(pattern)))
  }

  async *scanClients(): AsyncGenerator<readonly string[], void, undefined> {
    yield await Promise.resolve(presenceClientIds(this.#store))
  }

  batchKey(): string {
    return ''
  }

  close(): Promise<void> {
    this.#detachFromStore()
    return Promise.resolve()
  }
}
