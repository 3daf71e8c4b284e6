// Downloads kazoo, from Debian's package, for the tests that share locks with Python. Needs `python3`.
import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { downloadPackages, cached } from './debian.mjs'

const PACKAGES = ['python3-kazoo', 'python3-six']
/** The Python modules to keep; both are pure Python. The tests do not need kazoo's other dependencies. */
const MODULES = ['kazoo', 'six.py']

/**
 * Resolves to a folder for `PYTHONPATH` that contains kazoo.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensureKazoo(env = process.env) {
  const target = cached('kazoo', env)
  const isComplete = () => existsSync(join(target, 'lib', 'kazoo'))
  const prepareStagingFolder = (stagingFolder) => {
    const sourceFolder = join(stagingFolder, 'root', 'usr', 'lib', 'python3', 'dist-packages')
    for (const name of MODULES)
      cpSync(join(sourceFolder, name), join(stagingFolder, 'lib', name), { recursive: true })
    rmSync(join(stagingFolder, 'root'), { recursive: true })
  }
  const advice = `run: pip install --target ${join(target, 'lib')} kazoo`
  if (!isComplete())
    await downloadPackages({
      displayName: 'kazoo',
      advice,
      packages: PACKAGES,
      target,
      finish: prepareStagingFolder,
      isComplete,
    })
  return join(target, 'lib')
}
