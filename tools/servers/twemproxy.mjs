// Finds twemproxy (`nutcracker`), or downloads it into the cache folder without installing anything.
import { dirname, join } from 'node:path'
import { downloadPackages, cached, isExecutable, pathFolders, writeWrapper } from './debian.mjs'

const ERROR_CONTEXT = { displayName: 'nutcracker', advice: 'install twemproxy (sudo apt install nutcracker)' }

/**
 * Resolves to the path of twemproxy's executable, downloading it if necessary.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensureTwemproxy(env = process.env) {
  const cachedExecutable = join(cached('nutcracker', env), 'nutcracker')
  const systemPaths = [...pathFolders(env), '/usr/sbin'].map((folder) => join(folder, 'nutcracker'))
  const executable = [...systemPaths, cachedExecutable].find(isExecutable)
  if (executable !== undefined) return executable
  await downloadPackages({
    ...ERROR_CONTEXT,
    packages: ['nutcracker'],
    target: dirname(cachedExecutable),
    finish: (folder) => writeWrapper(folder, 'usr/sbin/nutcracker'),
    isComplete: () => isExecutable(cachedExecutable),
  })
  return cachedExecutable
}
