/** What a benchmark case is, and how its contenders take turns. */
import type { RedisServer } from '../../test/support/server.ts'
import { labelOf, type Contender } from '../contenders/index.mjs'
import { shuffled } from './statistics.ts'
import type { Measured, Table } from './table.ts'

export interface BenchContext {
  readonly server: RedisServer
  readonly rounds: number
  /** How long each contender runs in each round. */
  readonly sliceMs: number
  /** Whether the command line selects this contender. */
  readonly isSelected: (contender: Contender) => boolean
  /** Whether to measure the latest release beside the current code. */
  readonly withRelease: boolean
  /** The assignments of `--set`, such as `rate=56`. */
  readonly settings: readonly string[]
  /** Shows a progress message on the terminal. */
  readonly showProgress: (message: string) => void
}

/** A section of docs/design/benchmarks.md. */
export interface Case {
  readonly name: string
  readonly title: string
  /** The method, as the page states it. */
  readonly description: string
  readonly workloads: readonly Workload[]
  /** The scale on which the page draws the first column of the first workload, if it has a chart. */
  readonly chart?: 'linear' | 'log'
}

/** One table of a case. It is measured and published without the others. */
export interface Workload {
  readonly title: string
  readonly measure: (bench: BenchContext) => Promise<Table>
}

/**
 * Runs each selected contender once per round. The order is shuffled, because one run can slow down the next.
 */
export async function interleave<Result>(
  contenders: readonly Contender[],
  { rounds, isSelected, showProgress }: Pick<BenchContext, 'rounds' | 'isSelected' | 'showProgress'>,
  run: (contender: Contender, round: number) => Promise<Result>,
): Promise<readonly Measured<Result>[]> {
  const allSeries = contenders.filter(isSelected).map((contender) => ({ contender, rounds: [] as Result[] }))
  for (let round = 0; round < rounds; round++) {
    showProgress(`round ${round + 1} of ${rounds}`)
    for (const series of shuffled(allSeries, round)) {
      try {
        series.rounds.push(await run(series.contender, round))
      } catch (cause) {
        throw new Error(`${labelOf(series.contender)} failed in round ${round + 1}`, { cause })
      }
    }
  }
  return allSeries
}
