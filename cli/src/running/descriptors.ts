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
 * Returns the descriptors above 2 that this process was started with, or none on systems without Linux's
 * /proc. Descriptors that a preloaded module or the debugger opened look inherited, so they are included
 * while they stay open.
 */
export function inheritedDescriptors(): readonly number[] {
  const isUnchanged = ({ fd, target }: Descriptor): boolean =>
    orEmpty(() => [readlinkSync(`/proc/self/fd/${String(fd)}`)]).includes(target)
  return INHERITED_AT_START.filter(isUnchanged).map(({ fd }) => fd)
}

/**
 * Lists the open descriptors, except Node's internal ones. At start-up, those are anonymous inodes (epoll,
 * eventfd) and pipes of which Node holds both ends. Both ends of make's jobserver pipe are open too, but that
 * pipe is kept because the parent process also has it.
 */
function findInherited(): readonly Descriptor[] {
  const descriptors = descriptorsOf('self')
  const parentTargets = new Set(descriptorsOf(readParentPid()).map(({ target }) => target))
  const isInternal = ({ target, mode }: Descriptor): boolean =>
    target.startsWith('anon_inode:') ||
    (target.startsWith('pipe:') &&
      !parentTargets.has(target) &&
      descriptors.some((other) => other.target === target && other.mode !== mode))
  return descriptors.filter((descriptor) => descriptor.fd > 2 && !isInternal(descriptor))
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
function readParentPid(): string {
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
