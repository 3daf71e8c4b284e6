import { describeAddress, Holdfast, type DoctorOptions, type DoctorReport } from 'holdfast'
import { inspecting } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { print } from '../output/print.js'
import { json, visibleLines } from '../output/text.js'
import type { LookOptions } from './inspect.js'

/** What is examined. */
export interface ExaminationOptions extends LookOptions, Pick<DoctorOptions, 'objects' | 'name'> {}

/** Examines the servers. @throws Exit if there is an error or a warning, or no connection */
export async function doctor(options: ExaminationOptions): Promise<void> {
  const { url, objects, name } = options
  const show = (report: DoctorReport): void => {
    print(options.json === true ? json(report) : visibleLines(report.text().trimEnd()))
  }
  let report: DoctorReport
  try {
    // The doctor never creates the table. With `createTable: false` it would report a missing one as an error.
    report = await inspecting(options, (holdfast) => holdfast.doctor({ objects, name }), {
      createTable: true,
    })
  } catch (error) {
    // ZooKeeper servers report their state even when they give no session.
    if (
      error instanceof Exit &&
      error.code === CODES.unavailable &&
      describeAddress(url).store === 'zookeeper'
    )
      show(await Holdfast.doctor(url, { objects, name }))
    throw error
  }
  show(report)
  if (!report.ok) throw new Exit(CODES.busy)
}
