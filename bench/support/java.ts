/** Java programs as processes that take part like any others. */
import type { Turn, TurnsPlan } from '../../test/support/java-turns.js'
import type { Participants, RunInput } from './contest.js'
import type { Notes } from './judge.js'

const WARM_UP_MS = 2_000
// Quick to start is not quick to run.
const START_ONLY = '-XX:TieredStopAtLevel=1'

/** What Java is to be started with to be measured. */
export function withoutHaste(args: readonly string[]): readonly string[] {
  return args.filter((argument) => argument !== START_ONLY)
}

/** One of them. */
export interface JavaProcess {
  /** `thread`: who is asked, since one does one thing after the other. */
  takeTurns(name: string, plan: TurnsPlan, thread: string): Promise<readonly Turn[]>
  kill(): Promise<void>
}

/** They stay between rounds: Java compiles as it runs. */
export class JavaProcesses implements Participants, AsyncDisposable {
  readonly #processes: readonly JavaProcess[]

  private constructor(processes: readonly JavaProcess[]) {
    this.#processes = processes
  }

  /** Resolves when they have run for long enough to be fast. */
  static async start(count: number, start: () => Promise<JavaProcess>): Promise<JavaProcesses> {
    const made = new JavaProcesses(await Promise.all(Array.from({ length: count }, start)))
    try {
      await made.#warmUp()
      return made
    } catch (error) {
      await made[Symbol.asyncDispose]()
      throw error
    }
  }

  /** Pairs per second of one thread on a lock of its own. */
  async pairs(sliceMs: number): Promise<number> {
    const beginAt = Number(process.hrtime.bigint()) / 1e6
    const endAt = beginAt + sliceMs
    const times = { beginAt, endAt, holdMs: 0, restMs: 0, patienceMs: 0 }
    const [notes] = await this.run(1, { names: ['bench:pairs'], callers: 1, ...times })
    const took = (notes?.left.at(-1) ?? endAt) - (notes?.asked[0] ?? beginAt)
    return ((notes?.left.length ?? 0) * 1_000) / took
  }

  async open(): Promise<void> {
    // It is.
  }

  async close(): Promise<void> {
    // It goes on to the next round.
  }

  run(count: number, input: RunInput): Promise<readonly Notes[]> {
    return Promise.all(this.#processes.slice(0, count).map((one) => turnsIn(one, input)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((one) => one.kill()))
  }

  async #warmUp(): Promise<void> {
    const beginAt = Number(process.hrtime.bigint()) / 1e6
    const times = { beginAt, endAt: beginAt + WARM_UP_MS, holdMs: 0, restMs: 0, patienceMs: 0 }
    const each = this.#processes.map((one, i) =>
      turnsIn(one, { names: [`bench:warm-up:${i}`], callers: 1, ...times }),
    )
    await Promise.all(each)
  }
}

async function turnsIn(one: JavaProcess, input: RunInput): Promise<Notes> {
  const { names, callers, beginAt, endAt, holdMs, restMs } = input
  const plan = (i: number): TurnsPlan => ({
    ...{ threads: callers, holdMs, restMs },
    beginAt: nanoseconds(beginAt + (i * holdMs) / names.length),
    endAt: nanoseconds(endAt),
  })
  const ofLocks = await Promise.all(names.map((name, i) => one.takeTurns(name, plan(i), `turns-${i}`)))
  const turns = ofLocks.flatMap((list, lock) =>
    list.map(([thread, ...rest]): Turn => [lock * callers + thread, ...rest]),
  )
  const column = (at: 1 | 2 | 3): Float64Array => Float64Array.from(turns, (turn) => turn[at] / 1e6)
  const notes = { asked: column(1), entered: column(2), left: column(3) }
  const caller = Float64Array.from(turns, ([place]) => place)
  // What it sends and uses is not counted.
  return { caller, ...notes, waitingSince: [], sent: NaN, cpuMs: NaN }
}

function nanoseconds(ms: number): bigint {
  return BigInt(Math.round(ms * 1e6))
}
