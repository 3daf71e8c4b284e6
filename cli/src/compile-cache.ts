/** Node 22.8 and later can keep compiled code between runs, which shortens start-up. */
import { lstatSync, mkdirSync, realpathSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'

const ROOT = 0
const PRIVATE = 0o700
const OPEN_TO_OTHERS = 0o077
const WRITABLE_BY_OTHERS = 0o022
/** In a sticky folder such as /tmp, other users cannot rename or delete our entries. */
const STICKY = 0o1000

/** Caches the modules that are loaded from now on. Node's default folder is not used, because all users share it. */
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
    mkdirSync(folder, { recursive: true, mode: PRIVATE })
    const stats = lstatSync(folder)
    return stats.isDirectory() && stats.uid === user && (stats.mode & OPEN_TO_OTHERS) === 0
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
  if (uid !== user && uid !== ROOT) return false
  if ((mode & WRITABLE_BY_OTHERS) !== 0 && (mode & STICKY) === 0) return false
  return dirname(folder) === folder || isProtected(dirname(folder), user)
}
