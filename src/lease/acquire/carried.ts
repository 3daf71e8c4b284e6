import { diagnose, warn } from '../../diagnostics.js'
import { asText } from '../../identity.js'
import { isAwaited } from './awaiting.js'
import type { LockCall } from '../waiting/lock-call.js'
import type { HeldLease } from '../hold/lease.js'
import { UNNOTED } from '../commands/call-sites.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import type { EnclosingLease } from '../hold/scope.js'

/** A call may wait so long for a lease that it runs under without a word. */
const REMIND_AFTER_MS = 1_000

/** What was told already: once for each place in the user's code. */
const told = new Set<string>()

/**
 * Tells of a call that has entered a lease which it found in its context, although the holder does not await it:
 * somebody else's, perhaps, that a queue, a timer, a server or a batch has carried there. To be awaited by the call itself.
 */
export async function tellIfCarried(call: LockCall, { lease, entry }: EnclosingLease): Promise<void> {
  if (entry === undefined) return
  const awaited = await isAwaited(entry)
  if (awaited === 'yes') return
  const unseen = awaited === 'unseen'
  const site = siteOf(call)
  warnOnce(unseen ? 'HOLDFAST_AWAITS_UNSEEN' : 'HOLDFAST_NOT_AWAITED', unseen ? '' : site, () => {
    const entering = `Entering lock '${call.title}' at ${site}, in the async context of its holder at ${holderOf(lease)}`
    return `${entering}${unseen ? UNSEEN : ', which is not seen to await this call'}. ${REMEDY}`
  })
}

/** Told once for the whole program: it may be so in many places where everything is right. */
const UNSEEN =
  '. Whether that awaits this call cannot be seen, here and perhaps elsewhere: the program is bundled into one file, its ' +
  'async functions are compiled to something older, or Node runs with --no-async-stack-traces'

const REMEDY =
  'If it belongs to the holder, wrap it in lease.run(). If a queue or a timer brought it here, bind the job ' +
  "(AsyncResource.bind), or use nesting: 'within'"

/** Tells after a while of a call that waits for a lease that it runs under: if the holder awaits it, that has no end. */
export function remind({ clock }: LockRuntime, call: LockCall): void {
  const lease = call.outside?.lease
  if (lease === undefined || call.parent !== undefined) return
  const reminder = clock.setTimer(
    () => {
      if (!lease.live) return
      const site = siteOf(call)
      const message = warnOnce(
        'HOLDFAST_SELF_WAIT',
        site,
        () =>
          `Waiting for lock '${call.title}' at ${site}, in the async context of its holder at ${holderOf(lease)}. ` +
          'If the holder awaits this call, they wait for ever: wrap it in lease.run(), or use the option within',
      )
      if (message !== undefined) diagnose(call.title, 'self-wait', message)
    },
    REMIND_AFTER_MS,
    false,
  )
  call.onceOver(() => reminder.cancel())
}

function siteOf({ site, parent }: LockCall): string {
  return String(site ?? parent?.site ?? UNNOTED)
}

function holderOf({ origin }: HeldLease): string {
  return String(origin ?? UNNOTED)
}

/** The message, if it was told now. It is only made then, since to find a line in the user's code takes time. */
function warnOnce(code: string, site: string, message: () => string): string | undefined {
  const key = `${code} ${site}`
  if (told.has(key)) return undefined
  told.add(key)
  const text = asText(message())
  warn(code, text)
  return text
}
