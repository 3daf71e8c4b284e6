// Measures the elapsed time of each step of a test run, and the processor time of its groups of tests.
import { childSeconds } from './processor-time.mjs'

/** Smaller groups are counted as "other". */
const MIN_GROUP_SECONDS = 5
/** Captures a test file's group: a store, a folder in `e2e` or `compat`, or a folder in `test`. */
const GROUP = /.*\/test\/(stores\/sql\/\w+|(?:stores|e2e|compat)\/\w+|\w+)\//

export class StepTimes {
  /** @type {string[]} */
  #lines = []

  /**
   * Runs a step, and records its times. Steps must not overlap.
   * @template {readonly Pick<import('./test-record.mjs').TestRecord, 'processorSeconds'>[]} Records
   * @param {string} title
   * @param {() => Promise<Records>} work resolves with the records of the step's vitest runs
   */
  async time(title, work) {
    const [startedAt, secondsBefore] = [performance.now(), childSeconds()]
    const records = await work()
    const minutes = ((performance.now() - startedAt) / 60_000).toFixed(1)
    const seconds = childSeconds() - secondsBefore
    // Only Linux reports the time of child processes.
    if (seconds === 0) this.#lines.push(`${title}: ${minutes} min`)
    else
      this.#lines.push(
        `${title}: ${minutes} min, and ${seconds.toFixed(0)} s of processor time`,
        ...formatGroups(
          records.flatMap(({ processorSeconds }) => Object.entries(processorSeconds)),
          seconds,
        ),
      )
    return records
  }

  /** Returns a line for each step, followed by its groups, the most expensive first. */
  summary() {
    return this.#lines
  }
}

/**
 * @param {readonly [string, number][]} files each test file with its processor time
 * @param {number} totalSeconds
 * @returns {string[]}
 */
export function formatGroups(files, totalSeconds) {
  /** @type {Map<string, number>} */
  const secondsByGroup = new Map()
  for (const [file, seconds] of files) {
    const group = GROUP.exec(file)?.[1]
    if (group !== undefined) secondsByGroup.set(group, (secondsByGroup.get(group) ?? 0) + seconds)
  }
  const groups = [...secondsByGroup].filter(([, seconds]) => seconds >= MIN_GROUP_SECONDS)
  if (groups.length === 0) return []
  const otherSeconds = groups.reduce((rest, [, seconds]) => rest - seconds, totalSeconds)
  return [
    ...groups.sort((a, b) => b[1] - a[1]),
    /** @type {const} */ (['other, with vitest itself', otherSeconds]),
  ].map(([group, seconds]) => `${seconds.toFixed(0).padStart(6)} s  ${group}`)
}
