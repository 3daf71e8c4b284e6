import { describeAddress, Holdfast, type DoctorOptions, type DoctorReport } from 'holdfast'
import { withInspection } from '../connection.js'
import { EXIT_CODES, Exit } from '../exit.js'
import { print } from '../output/print.js'
import { formatJson, escapeLines } from '../output/text.js'
import type { OutputOptions } from './inspect.js'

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
    // `createTable: true` is safe, because the doctor never creates the table. With `false`, the doctor would
    // report a missing table as an error.
    report = await withInspection(options, (holdfast) => holdfast.doctor({ objects, name }), {
      createTable: true,
    })
  } catch (error) {
    // ZooKeeper servers report their state even when they refuse to open a session.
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
