/** Runs Java libraries as contenders. */
import type { Turn, TurnsPlan } from '../../test/support/java-turns.ts'
import type { Participants, RunInput } from './contention.ts'
import type { Timeline } from './timeline.ts'

const WARM_UP_MS = 2_000
// This JVM flag speeds up the start but disables the optimising compiler.
const FAST_START_FLAG = '-XX:TieredStopAtLevel=1'

/** Removes the JVM flag that disables the optimising JIT compiler, so that Java is measured at full speed. */
export function withFullJit(args: readonly string[]): readonly string[] {
  return args.filter((argument) => argument !== FAST_START_FLAG)
}

/** One running JVM. */
export interface JavaProcess {
  /**
   * Makes the JVM repeatedly acquire and release the lock `name`. `planFor` supplies the timing of these
   * acquisitions. `thread` names the Java thread that runs them; each thread handles one request at a time.
   */
  takeTurns(name: string, planFor: TurnsPlan, thread: string): Promise<readonly Turn[]>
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
    const pool = new JavaProcesses(await Promise.all(Array.from({ length: count }, start)))
    try {
      await pool.#warmUp()
      return pool
    } catch (error) {
      await pool[Symbol.asyncDispose]()
      throw error
    }
  }

  async open(): Promise<void> {
    // The JVMs are already running.
  }

  async close(): Promise<void> {
    // The JVMs keep running for the next round.
  }

  run(count: number, input: RunInput): Promise<readonly Timeline[]> {
    return Promise.all(this.#processes.slice(0, count).map((jvm) => runWorkload(jvm, input)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((jvm) => jvm.kill()))
  }

  async #warmUp(): Promise<void> {
    const beginAt = Number(process.hrtime.bigint()) / 1e6
    const times = { beginAt, endAt: beginAt + WARM_UP_MS, holdMs: 0, pauseMs: 0, drainMs: 0 }
    const warmUps = this.#processes.map((jvm, i) =>
      runWorkload(jvm, { names: [`bench:warm-up:${i}`], callers: 1, ...times }),
    )
    await Promise.all(warmUps)
  }
}

async function runWorkload(jvm: JavaProcess, input: RunInput): Promise<Timeline> {
  const { names, callers, beginAt, endAt, holdMs, pauseMs } = input
  const planFor = (i: number): TurnsPlan => ({
    ...{ threads: callers, holdMs, restMs: pauseMs },
    beginAt: toNanoseconds(beginAt + (i * holdMs) / names.length),
    endAt: toNanoseconds(endAt),
  })
  const turnsByLock = await Promise.all(names.map((name, i) => jvm.takeTurns(name, planFor(i), `turns-${i}`)))
  const turns = turnsByLock.flatMap((lockTurns, lock) =>
    lockTurns.map(([thread, ...rest]): Turn => [lock * callers + thread, ...rest]),
  )
  const extractTimestampsMs = (fieldIndex: 1 | 2 | 3): Float64Array =>
    Float64Array.from(turns, (turn) => turn[fieldIndex] / 1e6)
  const timeline = {
    requestedAt: extractTimestampsMs(1),
    acquiredAt: extractTimestampsMs(2),
    releasedAt: extractTimestampsMs(3),
  }
  const callerIndexes = Float64Array.from(turns, ([index]) => index)
  return { caller: callerIndexes, ...timeline, waitingSince: [] }
}

function toNanoseconds(ms: number): bigint {
  return BigInt(Math.round(ms * 1e6))
}
