/** Detects a deadlock in which a nested `holdfast` waits for a lock that an enclosing `holdfast` holds. */
import { Exit } from '../exit.ts'
import { log } from '../output/print.ts'
import { quoted } from '../output/text.ts'
import { filterAlive, isAwaitedBy } from './processes.ts'

const RECHECK_INTERVAL_MS = 1_000
/** Precedes an id in `HOLDFAST_OWNERS` if that `holdfast` is not known to wait for the command. */
const UNAWAITED_MARK = '?'

let isAwaited = false

/** The process groups that the parent `holdfast` waits for. Empty if it started its command without a shell. */
function parentGroups(): readonly number[] {
  const { HOLDFAST_GROUP: group, HOLDFAST_COMMAND_PID: commandPid } = process.env
  return group === undefined ? [] : [...new Set([group, commandPid])].map(Number)
}

function inheritedOwners(): readonly string[] {
  return process.env['HOLDFAST_OWNERS']?.match(/\S+/g) ?? []
}

/**
 * Returns the owner ids of the locks that parent `holdfast` processes hold until this process ends. Owner ids are
 * globally unique, so they never match a lock with the same name on another server.
 */
export function enclosingOwners(): readonly string[] {
  const groups = parentGroups()
  // A process that has left its parent's groups, as with `setsid … &`, does not delay the parent's release.
  isAwaited ||= groups.length === 0 || groups.some((group) => isAwaitedBy(group, process.pid))
  return isAwaited ? inheritedOwners().filter((owner) => !owner.startsWith(UNAWAITED_MARK)) : []
}

/** Returns the owner ids of all parent `holdfast` processes, whether or not they wait for this process. */
function parentOwners(): readonly string[] {
  return inheritedOwners().map((owner) => (owner.startsWith(UNAWAITED_MARK) ? owner.slice(1) : owner))
}

/**
 * Returns the value of `HOLDFAST_OWNERS` for the wrapped command. The value lists the owner ids of parent
 * `holdfast` processes, followed by `owners`.
 */
export function ownersWith(owners: readonly string[]): string {
  const enclosing = enclosingOwners()
  const parents = parentOwners().map((owner) => (enclosing.includes(owner) ? owner : UNAWAITED_MARK + owner))
  return [...parents, ...owners].join(' ')
}

/** Watches the parent `holdfast` processes while this process waits for a lock. */
export class ParentWatch {
  readonly #name: string
  readonly #isHeldBy: (owners: readonly string[]) => Promise<boolean>
  readonly #exitCode: number
  readonly #controller = new AbortController()
  #warningTimer: NodeJS.Timeout | undefined
  #recheckTimer: NodeJS.Timeout | undefined

  /** @param isHeldBy Resolves to whether these owners keep this process from getting the lock. */
  constructor(name: string, isHeldBy: (owners: readonly string[]) => Promise<boolean>, exitCode: number) {
    this.#name = name
    this.#isHeldBy = isHeldBy
    this.#exitCode = exitCode
  }

  /** @throws Exit if a parent holds the lock until this process ends */
  async check(): Promise<void> {
    if (await this.#isHeldBy(enclosingOwners()))
      throw new Exit(
        this.#exitCode,
        `${quoted(this.#name)} is held by the holdfast that started this command, and locks are not re-entrant across processes. Remove the inner holdfast, or use another name`,
      )
  }

  /**
   * Returns a signal that aborts if a parent that holds the lock starts to wait for this process later, as in
   * `setsid holdfast … & other-work; wait`. A parent that waits on a pipe or in an event loop looks like one that
   * does not wait at all, so any wait for a parent's lock is reported.
   */
  start(): AbortSignal {
    this.#warningTimer = setTimeout(() => void this.#warn(), RECHECK_INTERVAL_MS).unref()
    if (!isAwaited) this.#recheckTimer = setInterval(() => this.#recheck(), RECHECK_INTERVAL_MS).unref()
    return this.#controller.signal
  }

  /** Call this when the wait has ended. */
  stop(): void {
    clearTimeout(this.#warningTimer)
    clearInterval(this.#recheckTimer)
    this.#warningTimer = undefined
  }

  async #warn(): Promise<void> {
    if ((await this.#isHeldBy(parentOwners())) && this.#warningTimer !== undefined)
      log(
        `Waiting for ${quoted(this.#name)}, which a parent holdfast holds. If its command waits for this one, neither will end: remove the inner holdfast, or use another name`,
      )
  }

  #recheck(): void {
    if (filterAlive(parentGroups()).length === 0) clearInterval(this.#recheckTimer)
    else if (enclosingOwners().length > 0) {
      clearInterval(this.#recheckTimer)
      this.check().catch((error: unknown) => this.#controller.abort(error))
    }
  }
}
