import { OBJECT_KINDS, type ObjectKind } from '../engine/facts.ts'
import { checkDuration, checkName, MAX_DURATION_MS, rejectUnknownKeys } from '../options/option-checks.ts'
import { describeValue } from '../util/errors.ts'

/** Options that control what the doctor checks. */
export interface ExaminationOptions {
  /**
   * The kinds of lock and other features that the application uses. If this option is set, the doctor checks
   * only these kinds, and reports missing permissions as errors. By default it checks all kinds, and reports
   * missing permissions as warnings.
   */
  readonly objects?: readonly ObjectKind[] | undefined
  /**
   * The prefix of the names used to test permissions; `nameMapper` and `keyPrefix` apply. Choose one that
   * your ACL allows. The names get a random suffix, and no data is left behind.
   * @defaultValue `'holdfast:doctor'`
   */
  readonly name?: string | undefined
  /**
   * The allowed clock offset between client, primary and replicas, in milliseconds, from 0 to 2^53−1.
   * @defaultValue 1 000
   */
  readonly clockTolerance?: number | undefined
}

/** Validated doctor options. */
export interface ResolvedDoctorOptions {
  readonly objects: readonly ObjectKind[]
  /** Whether the caller set the `objects` option. If so, missing permissions are reported as errors. */
  readonly objectsExplicit: boolean
  readonly name: string
  readonly clockToleranceMs: number
}

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof ExaminationOptions | 'members'>([
  'objects',
  'name',
  'clockTolerance',
  'members',
])
const KNOWN_KINDS: ReadonlySet<unknown> = new Set(OBJECT_KINDS)
const DEFAULT_CLOCK_TOLERANCE_MS = 1_000

/** Validates all options except `members`. @throws TypeError or RangeError naming the option */
export function resolveDoctorOptions(options: ExaminationOptions): ResolvedDoctorOptions {
  rejectUnknownKeys(options, OPTION_NAMES, 'doctor options')
  const { objects, name = 'holdfast:doctor', clockTolerance } = options
  const toleranceRange = { min: 0, max: MAX_DURATION_MS }
  return {
    objects: objects === undefined ? OBJECT_KINDS : checkObjectKinds(objects),
    objectsExplicit: objects !== undefined,
    name: checkName(name),
    clockToleranceMs:
      checkDuration(clockTolerance, 'clockTolerance', toleranceRange) ?? DEFAULT_CLOCK_TOLERANCE_MS,
  }
}

function checkObjectKinds(value: unknown): readonly ObjectKind[] {
  if (!Array.isArray(value)) throw new TypeError(`objects must be an array, but is ${describeValue(value)}`)
  const invalidKind: unknown = value.find((kind) => !KNOWN_KINDS.has(kind))
  if (value.length === 0 || invalidKind !== undefined)
    throw new RangeError(
      `objects must contain one or more of ${OBJECT_KINDS.join(', ')}, but ${value.length === 0 ? 'is empty' : `contains ${describeValue(invalidKind)}`}`,
    )
  return [...new Set(value as readonly ObjectKind[])]
}
