/** Node 22.8 and later can keep compiled code between runs, which shortens start-up. */
import { lstatSync, mkdirSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'

const ROOT_UID = 0
const OWNER_ONLY_MODE = 0o700
const GROUP_AND_OTHER_BITS = 0o077
const GROUP_AND_OTHER_WRITE_BITS = 0o022
/** In a sticky folder such as /tmp, other users cannot rename or delete our entries. */
const STICKY_BIT = 0o1000

/**
 * Enables the compile cache for modules that are loaded later. Avoids Node's default cache folder, which all
 * users share.
 */
export function enableCompileCache(): void {
  const loader: object = process.getBuiltinModule('node:module')
  if (!('enableCompileCache' in loader) || typeof loader.enableCompileCache !== 'function') return
  if ('NODE_DISABLE_COMPILE_CACHE' in process.env) return
  const folder = privateCacheFolder(process.env['XDG_CACHE_HOME'])
  if (folder !== undefined) Reflect.apply(loader.enableCompileCache, loader, [folder])
}

/**
 * Creates `holdfast-cli` in the user's cache folder, if that folder exists. Cached code is executed, so this returns undefined if another
 * user could replace it, as after a `sudo` that keeps HOME.
 */
export function privateCacheFolder(cacheHome = ''): string | undefined {
  try {
    const user = process.geteuid?.()
    const cache = realpathSync(isAbsolute(cacheHome) ? cacheHome : join(homedir(), '.cache'))
    if (!isProtected(cache, user)) return undefined
    const folder = join(cache, 'holdfast-cli')
    mkdirSync(folder, { recursive: true, mode: OWNER_ONLY_MODE })
    const stats = lstatSync(folder)
    return stats.isDirectory() && stats.uid === user && (stats.mode & GROUP_AND_OTHER_BITS) === 0
      ? folder
      : undefined
  } catch {
    // The home directory is missing or read-only.
    return undefined
  }
}

/** Whether only this user and root can replace entries of the folder and of its ancestors. */
function isProtected(folder: string, user: number | undefined): boolean {
  const { uid, mode } = lstatSync(folder)
  if (uid !== user && uid !== ROOT_UID) return false
  if ((mode & GROUP_AND_OTHER_WRITE_BITS) !== 0 && (mode & STICKY_BIT) === 0) return false
  return dirname(folder) === folder || isProtected(dirname(folder), user)
}
