/** Two programs that want one lock, each with a client of its own, while a demonstration makes trouble. */
import { Redis } from 'ioredis'
import { Holdfast, type HoldfastOptions, type Lease } from '../../../src/index.js'

/** What came of it. */
export type Verdict = 'two holders' | 'one holder' | 'refused'

/** The lock that all want. */
export const NAME = 'orders'
/** Nobody's lease ends within a demonstration by itself. */
export const LEASE_MS = 60_000
/** Who can have the lock has it within this time, however busy the machine is. */
export const PATIENCE_MS = 20_000
/** Who has lost a link does not get it back within a demonstration: it would be told of its loss, or give a vote late. */
const RETURN_MS = LEASE_MS

/** Everything that is opened through it is closed with it. */
export class Programs implements AsyncDisposable {
  readonly #endings: (() => Promise<void>)[] = []

  /** One more program, at the server behind a port. */
  join(port: number, options: HoldfastOptions = {}): Holdfast {
    const client = new Redis({ port, host: '127.0.0.1', retryStrategy: () => RETURN_MS })
    client.on('error', () => undefined)
    const patience = { commandTimeout: PATIENCE_MS, unavailableAfter: PATIENCE_MS }
    const holdfast = new Holdfast(client, { ...patience, ...options })
    this.#endings.push(async () => {
      // First, since a lease whose link is lost would wait for it until the command's time is over.
      client.disconnect()
      await holdfast.close({ drain: 0 })
    })
    return holdfast
  }

  /** One more program with a red lock over several servers. */
  red(ports: readonly number[]): ReturnType<Holdfast['redLock']> {
    const [first, ...others] = ports.map((port) => this.join(port))
    if (first === undefined) throw new Error('no server')
    return first.redLock(NAME, [first, ...others], { memberTimeout: PATIENCE_MS })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#endings.map((ending) => ending()))
  }
}

/** A grant, or nothing if the servers refuse it. */
export async function granted(attempt: Promise<Lease | null>): Promise<Lease | undefined> {
  try {
    return (await attempt) ?? undefined
  } catch {
    return undefined
  }
}

/** Judges two attempts, the second made after the first and after the trouble. */
export function verdictOf(first: Lease | undefined, second: Lease | null | undefined): Verdict {
  if (first === undefined) return 'refused'
  return first.held && second?.held === true ? 'two holders' : 'one holder'
}
