/** Selects the repetitions that CI omits, such as one code path on a second version of a client. */
import { IS_FULL_MATRIX } from '../../contract/plan.js'

/** Whether this is `npm run test:matrix` or `npm run test:clients`, which run those repetitions too. */
export const IS_MATRIX_RUN = IS_FULL_MATRIX || process.env['HOLDFAST_CLIENTS'] !== undefined

/** Returns the cases in a matrix run, and none in any other run. */
export function inMatrixRun<const T>(...cases: readonly T[]): readonly T[] {
  return IS_MATRIX_RUN ? cases : []
}
