// Finds Prometheus's `promtool`, or downloads it into the cache folder without installing anything.
import { renameSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { downloadPackages, cached, isExecutable, pathFolders } from './debian.mjs'

/**
 * Resolves to the path of promtool, downloading it if necessary.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensurePromtool(env = process.env) {
  const cachedExecutable = join(cached('promtool', env), 'promtool')
  const systemPaths = pathFolders(env).map((folder) => join(folder, 'promtool'))
  const executable = [...systemPaths, cachedExecutable].find(isExecutable)
  if (executable !== undefined) return executable
  await downloadPackages({
    displayName: 'promtool',
    advice: 'install Prometheus (sudo apt install prometheus)',
    packages: ['prometheus'],
    target: dirname(cachedExecutable),
    // The program needs none of the other 200 MB.
    finish: (folder) => {
      renameSync(join(folder, 'root/usr/bin/promtool'), join(folder, 'promtool'))
      rmSync(join(folder, 'root'), { recursive: true })
    },
    isComplete: () => isExecutable(cachedExecutable),
  })
  return cachedExecutable
}
