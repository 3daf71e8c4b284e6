import { globMatcher } from '../../util/glob.js'
import { recordAtMostOnce, recordSend, type Delivery } from '../../engine/delivery.js'
import { objectHandlers } from '../../engine/model-handlers.js'
import type {
  KeyEventListener,
  KeyTopic,
  Engine,
  WakeHint,
  Subscription,
  Topic,
} from '../../engine/engine.js'
import type { Handlers, Operation, ReplyOf } from '../../engine/operations.js'
import type { MemoryStore } from './store.js'
import { clientsOn, presenceHandlers, serverHandlers, watchHandlers } from './handlers.js'

const HANDLERS: Handlers<Operation, [MemoryStore], false> = {
  ...objectHandlers,
  ...serverHandlers,
  ...presenceHandlers,
  ...watchHandlers,
}
/** The handlers without their types, whose product is too large for the compiler. */
const BY_NAME: Readonly<Record<string, unknown>> = HANDLERS

type Handler<O extends Operation> = (operation: O, store: MemoryStore) => ReplyOf<O>

/** The engine for unit tests and single processes: the models, a map, and a clock that tests can drive. */
export class MemoryEngine implements Engine {
  readonly name = 'memory'
  readonly keyPrefix = ''
  readonly #store: MemoryStore
  readonly #leave: () => void

  constructor(store: MemoryStore) {
    this.#store = store
    this.#leave = store.open()
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    recordSend(delivery, this.#store.clock.now())
    recordAtMostOnce(delivery, delivery.sends === 1)
    // The compiler cannot see that handler and reply belong to this operation; the table pairs them.
    const handler: unknown = BY_NAME[operation.op]
    const reply = (handler as Handler<O>)(operation, this.#store)
    return new Promise<ReplyOf<O>>((resolve) => {
      resolve(reply)
    })
  }

  subscribe(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const { family, name, owner } = topic
    const close = this.#store.listen(topic, listener)
    const closeAll = owner === undefined ? undefined : this.#store.listen({ family, name }, listener)
    return {
      live: Promise.resolve(true),
      close: () => {
        close()
        closeAll?.()
      },
    }
  }

  subscriberCount(topic: Topic): Promise<number> {
    return Promise.resolve(this.#store.audience(topic))
  }

  subscribeToKeys({ kind, name }: KeyTopic, listener: KeyEventListener): Subscription {
    const fits = kind === 'pattern' ? globMatcher(name) : (key: string): boolean => key === name
    const close = this.#store.overhear((news) => {
      if (fits(news.key)) listener(news)
    })
    return { live: Promise.resolve(true), close }
  }

  async *scanNames(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    yield await Promise.resolve(this.#store.names().filter(globMatcher(pattern)))
  }

  async *scanClients(): AsyncGenerator<readonly string[], void, undefined> {
    yield await Promise.resolve(clientsOn(this.#store))
  }

  batchKey(): string {
    return ''
  }

  checkName(): void {
    // Any name is safe in a map.
  }

  checkWatch(): void {
    // All keys are here.
  }

  close(): Promise<void> {
    this.#leave()
    return Promise.resolve()
  }
}
