/** Node marks inherited file descriptors close-on-exec, so they reach a child only if they are passed explicitly. */
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'

interface Descriptor {
  readonly fd: number
  /** A path, or a name such as `pipe:[123]`. */
  readonly target: string
  /** The mode of its symlink in /proc, which shows whether it is open for reading or writing. */
  readonly mode: number
}

const INHERITED_AT_START = findInherited()

/**
 * The descriptors above 2 that this process was started with. Empty on systems without Linux's /proc. Those of a
 * preload or the debugger cannot be distinguished from inherited ones, until they are closed.
 */
export function inheritedDescriptors(): readonly number[] {
  const isUnchanged = ({ fd, target }: Descriptor): boolean =>
    orEmpty(() => [readlinkSync(`/proc/self/fd/${String(fd)}`)]).includes(target)
  return INHERITED_AT_START.filter(isUnchanged).map(({ fd }) => fd)
}

/**
 * At start-up, Node has opened only anonymous inodes (epoll, eventfd) and pipes of which it holds both ends. The
 * jobserver of make is such a pipe too, but the parent process shares it.
 */
function findInherited(): readonly Descriptor[] {
  const own = descriptorsOf('self')
  const shared = new Set(descriptorsOf(parentInProc()).map(({ target }) => target))
  const isInternal = ({ target, mode }: Descriptor): boolean =>
    target.startsWith('anon_inode:') ||
    (target.startsWith('pipe:') &&
      !shared.has(target) &&
      own.some((other) => other.target === target && other.mode !== mode))
  return own.filter((one) => one.fd > 2 && !isInternal(one))
}

function descriptorsOf(pid: string): readonly Descriptor[] {
  const folder = `/proc/${pid}/fd`
  return orEmpty(() => readdirSync(folder)).flatMap((name) =>
    orEmpty(() => {
      const link = `${folder}/${name}`
      return [{ fd: Number(name), target: readlinkSync(link), mode: lstatSync(link).mode }]
    }),
  )
}

/** The parent's pid according to /proc. It differs from `process.ppid` if /proc belongs to another PID namespace. */
function parentInProc(): string {
  const [, pid = '0'] = orEmpty(() => /^PPid:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? [])
  return pid
}

/** Returns an empty list if `read` throws: /proc may be missing or forbidden, or a descriptor may have closed. */
function orEmpty<T>(read: () => readonly T[]): readonly T[] {
  try {
    return read()
  } catch {
    return []
  }
}
