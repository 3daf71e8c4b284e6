/**
 * Lets a test require something that a laptop may lack. The runner recognises these errors and reports the test as
 * left out, which fails CI: see tools/test/absences.mjs.
 */
import { canLoad, PLATFORM } from '../../tools/test/absences.mjs'

/** Leaves the running test out on any other system than Linux. */
export function requireLinux(): void {
  if (PLATFORM !== 'linux') throw new Error(`no Linux here: this is ${PLATFORM}`)
}

/**
 * Leaves the running test out on Windows, which lacks POSIX signals, permissions and file locks, needs a privilege for
 * symbolic links, and cannot delete an open database. The summary lists the test with those that need Linux.
 */
export function requirePosix(): void {
  if (PLATFORM === 'win32') requireLinux()
}

/** Leaves the running test or file out if valkey-glide has no binary for this system. */
export function requireGlide(): void {
  if (!canLoad('@valkey/valkey-glide')) throw new Error('no valkey-glide here: it cannot be loaded')
}
