/** Runs Java libraries as contenders. */
import type { Turn, TurnsPlan } from '../../test/support/java-turns.js'
import type { Participants, RunInput } from './contest.js'
import type { Notes } from './judge.js'

const WARM_UP_MS = 2_000
// This JVM flag speeds up the start but disables the optimising compiler.
const START_ONLY = '-XX:TieredStopAtLevel=1'

/** Removes the JVM flag that would make a long-running measurement slower. */
export function withoutHaste(args: readonly string[]): readonly string[] {
  return args.filter((argument) => argument !== START_ONLY)
}

/** One running JVM. */
export interface JavaProcess {
  /**
   * Runs `plan` on a lock. `thread` names the peer thread that handles the request, one request at a time.
   */
  takeTurns(name: string, plan: TurnsPlan, thread: string): Promise<readonly Turn[]>
  kill(): Promise<void>
}

/** A pool of JVMs. They keep running between rounds, so that their JIT-compiled code is reused. */
export class JavaProcesses implements Participants, AsyncDisposable {
  readonly #processes: readonly JavaProcess[]

  private constructor(processes: readonly JavaProcess[]) {
    this.#processes = processes
  }

  /** Starts `count` JVMs and resolves when they are warmed up. */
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

  /** Measures acquire/release pairs per second of one thread on an uncontended lock. */
  async pairs(sliceMs: number): Promise<number> {
    const beginAt = Number(process.hrtime.bigint()) / 1e6
    const endAt = beginAt + sliceMs
    const times = { beginAt, endAt, holdMs: 0, restMs: 0, patienceMs: 0 }
    const [notes] = await this.run(1, { names: ['bench:pairs'], callers: 1, ...times })
    const took = (notes?.left.at(-1) ?? endAt) - (notes?.asked[0] ?? beginAt)
    return ((notes?.left.length ?? 0) * 1_000) / took
  }

  async open(): Promise<void> {
    // The JVMs are already running.
  }

  async close(): Promise<void> {
    // The JVMs keep running for the next round.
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
  // Commands and CPU time are not measured for Java.
  return { caller, ...notes, waitingSince: [], sent: NaN, cpuMs: NaN }
}

function nanoseconds(ms: number): bigint {
  return BigInt(Math.round(ms * 1e6))
}
