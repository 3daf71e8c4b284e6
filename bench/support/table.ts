/** The results of a workload, as data. */
import { labelOf, type Contender } from '../contenders/index.mjs'

export interface Column {
  readonly name: string
  readonly decimals: number
  /** Omitted if the column does not rank the contenders. */
  readonly better?: 'higher' | 'lower'
}

export interface Row extends Pick<Contender, 'kind' | 'client'> {
  readonly label: string
  /** One for each column, or null where it was not measured. */
  readonly values: readonly (number | null)[]
}

export interface Table {
  readonly columns: readonly Column[]
  readonly rows: readonly Row[]
  /** A sentence about this measurement. */
  readonly note?: string
}

export interface Measured<Result> {
  readonly contender: Contender
  readonly rounds: readonly Result[]
}

/** A column, and how its value follows from a contender's rounds. */
export interface Metric<Result> extends Column {
  readonly of: (rounds: readonly Result[]) => number
}

export function tabulate<Result>(
  all: readonly Measured<Result>[],
  metrics: readonly Metric<Result>[],
): Table {
  return {
    columns: metrics.map(({ name, decimals, better }) => ({ name, decimals, ...(better && { better }) })),
    rows: all.map(({ contender, rounds }) => ({
      label: labelOf(contender),
      kind: contender.kind,
      client: contender.client,
      values: metrics.map(({ of, decimals }) => {
        const value = of(rounds)
        return Number.isFinite(value) ? Number(value.toFixed(decimals)) : null
      }),
    })),
  }
}

/** Puts tables side by side, with one row for each label. */
export function joinTables(tables: readonly Table[]): Table {
  const rowByLabel = new Map(tables.flatMap(({ rows }) => rows).map((row) => [row.label, row]))
  const valuesOf = (label: string): Row['values'] =>
    tables.flatMap(
      ({ columns, rows }) => rows.find((row) => row.label === label)?.values ?? columns.map(() => null),
    )
  return {
    columns: tables.flatMap(({ columns }) => columns),
    rows: [...rowByLabel.values()].map((row) => ({ ...row, values: valuesOf(row.label) })),
  }
}
