/** Node 22.8 and later can keep compiled code between runs, which shortens start-up. */
import { lstatSync, mkdirSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'

const ROOT_UID = 0
const OWNER_ONLY_MODE = 0o700
const GROUP_AND_OTHER_BITS = 0o077
const GROUP_AND_OTHER_WRITE_BITS = 0o022
/**
 * The file mode's sticky bit. In a folder with this bit, such as /tmp, users cannot rename or delete each
 * other's files.
 */
const STICKY_BIT = 0o1000

/**
 * Enables the compile cache for modules that are loaded later. Avoids Node's default cache folder, which all
 * users share.
 */
export function enableCompileCache(): void {
  const nodeModuleApi: object = process.getBuiltinModule('node:module')
  if (!('enableCompileCache' in nodeModuleApi) || typeof nodeModuleApi.enableCompileCache !== 'function')
    return
  if ('NODE_DISABLE_COMPILE_CACHE' in process.env) return
  const folder = privateCacheFolder(process.env['XDG_CACHE_HOME'])
  if (folder !== undefined) Reflect.apply(nodeModuleApi.enableCompileCache, nodeModuleApi, [folder])
}

/**
 * Creates the folder `holdfast-cli` in the user's existing cache folder, and returns its path. Returns
 * undefined if another user could modify the folder, because Node executes the code that is cached there.
 * This can happen when `sudo` keeps the original user's HOME.
 */
export function privateCacheFolder(cacheHome = ''): string | undefined {
  try {
    const userId = process.geteuid?.()
    const userCacheFolder = realpathSync(isAbsolute(cacheHome) ? cacheHome : join(homedir(), '.cache'))
    if (!isProtected(userCacheFolder, userId)) return undefined
    const folder = join(userCacheFolder, 'holdfast-cli')
    mkdirSync(folder, { recursive: true, mode: OWNER_ONLY_MODE })
    const stats = lstatSync(folder)
    return stats.isDirectory() && stats.uid === userId && (stats.mode & GROUP_AND_OTHER_BITS) === 0
      ? folder
      : undefined
  } catch {
    // Run without a cache if the folder cannot be created, for example in a read-only home directory.
    return undefined
  }
}

/** Returns whether only the user `userId` and root can modify the folder and each of its ancestors. */
function isProtected(folder: string, userId: number | undefined): boolean {
  const { uid, mode } = lstatSync(folder)
  if (uid !== userId && uid !== ROOT_UID) return false
  if ((mode & GROUP_AND_OTHER_WRITE_BITS) !== 0 && (mode & STICKY_BIT) === 0) return false
  return dirname(folder) === folder || isProtected(dirname(folder), userId)
}
