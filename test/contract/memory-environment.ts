import { connect, ManualClock, type HoldfastOptions } from '../../src/index.ts'
import { FREE, type KeyState } from '../../src/engine/model/state.ts'
import { encodeTick } from '../../src/engine/model/tick.ts'
import { sharedStore, type MemoryStore } from '../../src/stores/memory/store.ts'
import { closeAfterTest, TRAITS, type LockKind, type StoredEntry, type Environment } from './harness.ts'

const STEP_MS = 10
/** An upper bound for every wait in these tests. */
const GIVE_UP_MS = 300_000

/** Returns an environment on the memory engine, with a manual clock. `open` is the entry point to test. */
export function memoryEnvironment(defaults: HoldfastOptions = {}, open = connect): Promise<Environment> {
  const clock = new ManualClock()
  const name = `contract:${crypto.randomUUID()}`
  const store = sharedStore(name, clock)
  const operationCount = countOperations(store)
  const change = (key: string, fields: Partial<KeyState>) => {
    store.write(key, { ...store.read(key), ...fields })
    return Promise.resolve()
  }
  const until = async (condition: () => boolean | Promise<boolean>, what: string) => {
    const endMs = clock.now() + GIVE_UP_MS
    while (!(await condition())) {
      if (clock.now() > endMs) throw new Error(`timed out waiting for the condition: ${what}`)
      await clock.advance(STEP_MS)
    }
  }
  const env: Environment = {
    server: undefined,
    holdfast: async (options) =>
      closeAfterTest(env, await open(`memory:${name}`, { clock, ...defaults, ...options })),
    now: () => clock.now(),
    advance: (ms) => clock.advance(ms),
    until,
    settled: async (promise) => {
      let open = true
      const done = () => {
        open = false
      }
      promise.then(done, done)
      // Most promises settle without the clock moving.
      await clock.advance(0)
      await until(() => !open, 'the promise settles')
      return promise
    },
    operationCount: () => Promise.resolve(operationCount()),
    read: (key) => Promise.resolve(toStoredEntry(store.read(key), clock.now())),
    writeUnrelatedData: (key, type) =>
      change(key, { value: { kind: 'unrelated', hash: type === 'hash' }, expiresAtMs: Infinity }),
    steal: (key, owner, { kind, ttlMs }) =>
      change(key, {
        value: heldValue(kind, owner),
        expiresAtMs: clock.now() + ttlMs,
      }),
    remove: (key) => change(key, FREE),
    persist: (key) => change(key, { expiresAtMs: Infinity }),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  }
  return Promise.resolve(env)
}

export function heldValue(kind: LockKind, owner: string): KeyState['value'] {
  if (kind === 'read' || kind === 'write')
    return { kind: 'read-write', mode: 'write', counts: new Map([[`${owner}:write`, 1]]) }
  return TRAITS[kind].storedAsHash
    ? { kind: 'lock', counts: new Map([[owner, 1]]) }
    : { kind: 'mutex', owner }
}

function countOperations(store: MemoryStore): () => number {
  let count = 0
  const apply = store.apply.bind(store)
  store.apply = (topic, step) => {
    count += 1
    return apply(topic, step)
  }
  return () => count
}

export function toStoredEntry({ value, expiresAtMs }: KeyState, nowMs: number): StoredEntry | undefined {
  if (value === undefined) return undefined
  const ttlMs = expiresAtMs === Infinity ? -1 : expiresAtMs - nowMs
  switch (value.kind) {
    case 'lock':
      return { value: Object.fromEntries(value.counts), ttlMs }
    case 'read-write':
      return { value: { mode: value.mode, ...Object.fromEntries(value.counts) }, ttlMs }
    case 'mutex':
      return { value: value.owner, ttlMs }
    case 'tick':
      return { value: encodeTick(value), ttlMs }
    case 'run':
      return { value: value.text, ttlMs }
    case 'count':
      return { value: String(value.count), ttlMs }
    case 'unrelated':
      return { value: value.hash ? { 'item:42': '3' } : ['theirs'], ttlMs }
  }
}
