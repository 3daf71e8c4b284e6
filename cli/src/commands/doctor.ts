import { describeAddress, Holdfast, type DoctorOptions, type DoctorReport } from 'holdfast'
import { withInspection } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { print } from '../output/print.ts'
import { formatJson, escapeLines } from '../output/text.ts'
import type { OutputOptions } from './inspect.ts'

/** The options of `holdfast doctor`. */
export interface DoctorCommandOptions extends OutputOptions, Pick<DoctorOptions, 'objects' | 'name'> {}

/**
 * Checks the servers and prints the report.
 * @throws Exit if the report has an error or a warning, or if connecting fails
 */
export async function doctor(options: DoctorCommandOptions): Promise<void> {
  const { url, objects, name } = options
  const printReport = (report: DoctorReport): void => {
    print(options.json === true ? formatJson(report) : escapeLines(report.text().trimEnd()))
  }
  let report: DoctorReport
  try {
    // `doctor` never creates the lock table, whatever this option says. `createTable: true` only stops it
    // from reporting a missing table as an error.
    report = await withInspection(options, (holdfast) => holdfast.doctor({ objects, name }), {
      createTable: true,
    })
  } catch (error) {
    // If connecting to ZooKeeper failed, print a report anyway. ZooKeeper answers status queries without a
    // session.
    if (
      error instanceof Exit &&
      error.code === EXIT_CODES.unavailable &&
      describeAddress(url).store === 'zookeeper'
    )
      printReport(await Holdfast.doctor(url, { objects, name }))
    throw error
  }
  printReport(report)
  if (!report.ok) throw new Exit(EXIT_CODES.busy)
}
