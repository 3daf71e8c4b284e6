/**
 * Checks of the lock file that do not open it. Closing any descriptor of a file drops all POSIX locks that the
 * process has on it, including SQLite's.
 */
import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  statfsSync,
  statSync,
} from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { SqliteFacts } from '../../../engine/facts.ts'
import { fieldOf } from '../../../util/sql-query.ts'
import { fileError, NOT_A_DATABASE_MESSAGE } from './errors.ts'

const MAX_LINKS = 40
/** Linux file systems that several machines can mount, by their number in statfs(2). */
const NETWORK_FILE_SYSTEMS: Readonly<Record<number, string>> = {
  0x6969: 'NFS',
  0x517b: 'SMB',
  0xfe534d42: 'SMB',
  0xff534d42: 'CIFS',
  0x00c36400: 'Ceph',
  0x5346414f: 'AFS',
  0x6b414653: 'AFS',
  0x0bd00bd0: 'Lustre',
  0x01161970: 'GFS2',
  0x7461636f: 'OCFS2',
}

/**
 * Linux file systems through which a virtual machine can share a folder with its host. Docker Desktop's bind mounts
 * are fakeowner, FUSE or 9p. WSL's /mnt/c is 9p or FUSE, and wslfs in WSL 1.
 */
const SHARED_FILE_SYSTEMS: Readonly<Record<number, string>> = {
  0x01021997: '9p',
  0x65735546: 'FUSE',
  0x6a656a63: 'fakeowner',
  0x53464846: 'wslfs',
  0x786f4256: 'vboxsf',
}
const TMPFS = 0x01021994

/** Describes the file system that contains `path`. */
export function describeFileSystem(path: string): Pick<SqliteFacts, 'isInMemory' | 'sharedFileSystem'> {
  const type = fileSystemOf(path)
  return { isInMemory: type === TMPFS, sharedFileSystem: SHARED_FILE_SYSTEMS[type] }
}

/** Returns the number of the file system that contains `path`, or 0 on systems other than Linux. */
function fileSystemOf(path: string): number {
  return process.platform === 'linux' ? statfsSync(path).type >>> 0 : 0
}

/**
 * Whether the file itself is a mount point, as after `docker run -v ./locks.db:/locks.db`. Undefined without Linux's
 * list of mounts.
 */
export function isMountedAlone(realPath: string): boolean | undefined {
  // The kernel writes these four characters in octal.
  const escaped = realPath.replaceAll(
    /[ \t\n\\]/g,
    (text) => `\\${text.charCodeAt(0).toString(8).padStart(3, '0')}`,
  )
  try {
    const mounts = readFileSync('/proc/self/mountinfo', 'utf8').split('\n')
    return mounts.some((mount) => mount.split(' ')[4] === escaped)
  } catch {
    return undefined
  }
}

/** Returns a value that changes if another file takes this path, or undefined if there is no file. */
export function identityOf(path: string): bigint | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino
}

/** Whether `path` still leads to this file. True if that cannot be determined. */
export function existsAs(path: string, identity: bigint | undefined): boolean {
  try {
    return identityOf(path) === identity
  } catch {
    return true
  }
}

/** Checks that SQLite can share a database at `path` between processes. @throws EngineError */
export function checkPath(givenPath: string): void {
  const path = followLinks(givenPath)
  checkReachable(dirname(path))
  // The log is checked first. A process that creates the database creates the log afterwards.
  const hasLog = existsSync(`${path}-wal`)
  const stats = existsSync(path) ? statSync(path) : undefined
  const exists = stats !== undefined
  const folder = dirname(exists ? realpathSync(path) : path)
  if (!existsSync(folder) || !statSync(folder).isDirectory())
    throw fileError(`The folder ${folder} does not exist. Create it first`)
  if (exists && !stats.isFile()) throw fileError('The path is not a regular file. Give the path of a file')
  // SQLite treats a file of one byte as empty, and would overwrite it.
  if (stats?.size === 1) throw fileError(NOT_A_DATABASE_MESSAGE)
  if (hasLog && (stats?.size ?? 0) === 0)
    throw fileError(
      'The lock file was deleted or emptied, but its -wal file remains, so a process may still hold locks in it. Likely causes are `rm` of the lock file alone, or a cleanup or restore of its folder. Only when no process uses these files, delete the -wal and -shm files too',
    )
  const network = folder.startsWith('\\\\') ? 'SMB' : NETWORK_FILE_SYSTEMS[fileSystemOf(folder)]
  if (network !== undefined)
    throw fileError(
      `The folder is on a network file system (${network}), where SQLite's file locks are unreliable. Use a local disk, or a server such as Redis`,
    )
  if (exists) checkWritable(path, 'The lock file')
  for (const suffix of ['-wal', '-shm']) checkWritable(path + suffix, `The lock file's ${suffix} file`)
  // SQLite creates its other files there.
  checkWritable(folder, `The folder ${folder}`)
  if (exists) checkSingleName(realpathSync(path), stats.nlink)
}

/** SQLite keeps its log beside the name that it was given, so each name of a file would have its own locks. */
function checkSingleName(realPath: string, linkCount: number): void {
  if (isMountedAlone(realPath) === true)
    throw fileError(
      'The lock file is mounted without its folder, so processes inside and outside this container could hold the same lock and damage the file. Stop them all, then mount the folder instead',
    )
  if (linkCount > 1)
    throw fileError(
      `The lock file has ${String(linkCount)} hard links, so processes that use different links could hold the same lock and damage the file. Stop any that use another link, and delete the other links: find them with \`find / -xdev -samefile\`. Symbolic links are safe. A backup by \`cp -al\` makes hard links, so leave this folder out of it`,
    )
}

/** Makes a new lock file private, because whoever can read it can block the locks. Its other files take its mode. */
export function makePrivate(path: string): void {
  try {
    chmodSync(path, 0o600)
  } catch {
    // Another user has just created the file, or the file system has no modes.
  }
}

/** Checks that no folder on a path keeps this user out, which would make the rest of the path look missing. */
function checkReachable(folder: string): void {
  if (accessErrorOf(folder, constants.X_OK) !== 'EACCES') return
  if (dirname(folder) !== folder) checkReachable(dirname(folder))
  if (statSync(folder, { throwIfNoEntry: false })?.isDirectory() === true)
    throw fileError(`This user may not enter the folder ${folder}. ${permissionAdvice(folder)}`)
}

function checkWritable(path: string, subject: string): void {
  const code = accessErrorOf(path, constants.W_OK)
  if (code === undefined || code === 'ENOENT') return
  throw fileError(
    code === 'EROFS'
      ? `${subject} is read-only, because it is mounted so. Mount it writable, or choose another path`
      : `${subject} is read-only for this user. ${permissionAdvice(path)}`,
  )
}

function permissionAdvice(path: string): string {
  const ownUid = process.getuid?.()
  if (ownUid === undefined) return 'Give this user access in its properties, or choose another path'
  const { uid, mode } = statSync(path)
  return (
    `It belongs to ${describeUser(uid)} and has mode ${(mode & 0o777).toString(8).padStart(3, '0')}, and this process runs as ${describeUser(ownUid)}. ` +
    'Give this user access with chown or chmod, or choose another path'
  )
}

function describeUser(uid: number): string {
  const id = `uid ${String(uid)}`
  try {
    const name = new RegExp(`^([^:\\n]+):[^:\\n]*:${String(uid)}:`, 'm').exec(
      readFileSync('/etc/passwd', 'utf8'),
    )?.[1]
    return name === undefined ? id : `${name} (${id})`
  } catch {
    return id
  }
}

/** Follows symbolic links as SQLite does. Unlike `realpath`, it also works if the target does not exist. */
function followLinks(path: string, remainingLinks = MAX_LINKS): string {
  try {
    const target = resolve(realpathSync(dirname(path)), readlinkSync(path))
    return remainingLinks > 0 ? followLinks(target, remainingLinks - 1) : target
  } catch {
    return path
  }
}

/** Returns the error code with which the system denies this access, or undefined if it allows it. */
function accessErrorOf(path: string, mode: number): unknown {
  try {
    accessSync(path, mode)
    return undefined
  } catch (error) {
    return fieldOf(error, 'code')
  }
}
