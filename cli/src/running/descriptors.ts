/**
 * Finds the file descriptors that this process inherited, so that the wrapped command can inherit them too.
 * Node marks inherited descriptors close-on-exec, so a child process receives them only if they are passed
 * explicitly.
 */
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'

interface Descriptor {
  readonly fd: number
  /** What the descriptor refers to: a file path, or a name such as `pipe:[123]`. */
  readonly target: string
  /**
   * The permission bits of the descriptor's symlink in /proc. They show whether the descriptor is open for
   * reading or for writing.
   */
  readonly mode: number
}

const INHERITED_AT_START = findInherited()

/**
 * Returns the file descriptors above 2 that this process inherited. Returns an empty list without Linux's
 * /proc. Descriptors opened by a preloaded module or the debugger are indistinguishable from inherited ones,
 * so the result includes them if they are still open.
 */
export function inheritedDescriptors(): readonly number[] {
  const isUnchanged = ({ fd, target }: Descriptor): boolean =>
    readOrEmpty(() => [readlinkSync(`/proc/self/fd/${String(fd)}`)]).includes(target)
  return INHERITED_AT_START.filter(isUnchanged).map(({ fd }) => fd)
}

/**
 * Lists the file descriptors that are open at start-up, except those that Node uses internally. Anonymous
 * inodes (epoll, eventfd) count as internal. So does a pipe with both ends open in this process, unless the
 * parent process also has that pipe open, as `make` does with its jobserver pipe.
 */
function findInherited(): readonly Descriptor[] {
  const descriptors = listDescriptors('self')
  const parentTargets = new Set(listDescriptors(readParentPid()).map(({ target }) => target))
  const isInternal = ({ target, mode }: Descriptor): boolean =>
    target.startsWith('anon_inode:') ||
    (target.startsWith('pipe:') &&
      !parentTargets.has(target) &&
      descriptors.some(
        (otherDescriptor) => otherDescriptor.target === target && otherDescriptor.mode !== mode,
      ))
  return descriptors.filter((descriptor) => descriptor.fd > 2 && !isInternal(descriptor))
}

function listDescriptors(pid: string): readonly Descriptor[] {
  const folder = `/proc/${pid}/fd`
  return readOrEmpty(() => readdirSync(folder)).flatMap((name) =>
    readOrEmpty(() => {
      const link = `${folder}/${name}`
      return [{ fd: Number(name), target: readlinkSync(link), mode: lstatSync(link).mode }]
    }),
  )
}

/** The parent's pid according to /proc. It differs from `process.ppid` if /proc belongs to another PID namespace. */
function readParentPid(): string {
  const [, pid = '0'] = readOrEmpty(
    () => /^PPid:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? [],
  )
  return pid
}

/** Returns an empty list if `read` throws: /proc may be missing or forbidden, or a descriptor may have closed. */
function readOrEmpty<T>(read: () => readonly T[]): readonly T[] {
  try {
    return read()
  } catch {
    return []
  }
}
