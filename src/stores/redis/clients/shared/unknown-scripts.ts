import type { ScriptCall } from '../adapter.js'
import { slotOf } from '../slot.js'

/** What calls of scripts are sent over. */
interface Sender {
  readonly cluster: boolean
}

/**
 * The scripts whose text a server still has to be given: it said that it does not know them when their call was given up
 * already. A server that is slower than its callers are patient would never learn them otherwise.
 */
const unknown = new WeakMap<Sender, Set<string>>()

/** Whether the text of a script has to go out with this call. */
export function needsText(sender: Sender, call: ScriptCall): boolean {
  return unknown.get(sender)?.has(scriptAt(sender, call)) === true
}

/** The server does not know the script of this call, and is not sent its text now. */
export function noteUnknown(sender: Sender, call: ScriptCall): void {
  const scripts = unknown.get(sender) ?? new Set()
  unknown.set(sender, scripts.add(scriptAt(sender, call)))
}

/** The server was given the text. */
export function noteKnown(sender: Sender, call: ScriptCall): void {
  unknown.get(sender)?.delete(scriptAt(sender, call))
}

/** Each node of a cluster has scripts of its own. */
function scriptAt({ cluster }: Sender, { script, keys }: ScriptCall): string {
  return cluster ? `${script.sha} ${String(slotOf(keys[0] ?? ''))}` : script.sha
}
