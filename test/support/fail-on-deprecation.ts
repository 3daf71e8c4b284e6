/**
 * Fails the run if our code causes a deprecation warning, also by calling a client in a deprecated way. Workers print no
 * warnings, so nobody would see it.
 */
import { join } from 'node:path'

/** Not the installed packages, and not the earlier releases in .cache. */
const OUR_FOLDERS = ['src', 'cli/src', 'test', 'safety'].map((folder) =>
  join(import.meta.dirname, '../..', folder, '/').replaceAll('\\', '/'),
)

function throwOurDeprecation(warning: Error): void {
  const stack = warning.stack?.replaceAll('\\', '/') ?? ''
  if (warning.name === 'DeprecationWarning' && OUR_FOLDERS.some((folder) => stack.includes(folder)))
    throw warning
}

// This file runs again for each test file of a worker.
if (!process.listeners('warning').some(({ name }) => name === throwOurDeprecation.name))
  process.on('warning', throwOurDeprecation)
