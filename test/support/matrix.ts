/** Selects the repetitions that CI omits, such as one code path on a second version of a client. */

/** Whether this is `npm run test:matrix`, which leaves out no combination. */
export const IS_FULL_MATRIX = process.env['HOLDFAST_MATRIX'] === 'full'

/** Whether this is `npm run test:matrix` or `npm run test:clients`, which both run every object on each client. */
export const IS_MATRIX_RUN = IS_FULL_MATRIX || process.env['HOLDFAST_CLIENTS'] !== undefined

/** Returns the cases in a matrix run, and none in any other run. */
export function inMatrixRun<const T>(...cases: readonly T[]): readonly T[] {
  return IS_MATRIX_RUN ? cases : []
}

/** The folders of the client libraries that `npm run test:clients` has installed, by import name. Empty in other runs. */
export const OTHER_CLIENTS = JSON.parse(process.env['HOLDFAST_CLIENTS'] ?? '{}') as Record<string, string>
