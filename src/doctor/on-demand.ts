// Few programs run the doctor, so the built package loads its checks on first use, as it does some stores. The build
// replaces this file: see tools/build/store-chunks.mjs.
import * as doctor from './doctor.js'

/**
 * Returns the doctor's checks.
 * @throws TypeError if their file cannot be loaded
 */
export const loadDoctor = (): typeof doctor => doctor
