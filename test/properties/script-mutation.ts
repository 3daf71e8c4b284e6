import { createHash } from 'node:crypto'
import type { ClientAdapter, Script, ScriptCall } from '../../src/stores/redis/clients/adapter.ts'

/** A deliberate bug: the text `from` in the named script is replaced with `to`. */
export interface ScriptMutation {
  readonly script: string
  readonly from: string
  readonly to: string
}

/** Wraps an adapter so that it runs `script` instead of the script with the same name. */
export function withScript(adapter: ClientAdapter, script: Script): ClientAdapter {
  const substitute = (call: ScriptCall): ScriptCall =>
    call.script.name === script.name ? { ...call, script } : call
  return {
    library: adapter.library,
    cluster: adapter.cluster,
    keyPrefix: adapter.keyPrefix,
    database: adapter.database,
    seedAddress: adapter.seedAddress,
    get readiness() {
      return adapter.readiness
    },
    get connectionGeneration() {
      return adapter.connectionGeneration
    },
    markOwned: () => adapter.markOwned(),
    onReadonly: () => adapter.onReadonly(),
    onceReady: (listener) => adapter.onceReady(listener),
    onReconnect: (listener) => adapter.onReconnect(listener),
    run: (call, delivery) => adapter.run(substitute(call), delivery),
    command: (args, key, delivery) => adapter.command(args, key, delivery),
    runAndWait: (call, delivery, demand) => adapter.runAndWait(substitute(call), delivery, demand),
    primaryOf: (key) => adapter.primaryOf(key),
    query: (command, key) => adapter.query(command, key),
    primaries: () => adapter.primaries(),
    queryAt: (address, command) => adapter.queryAt(address, command),
    openConnection: (address) => adapter.openConnection(address),
    openPrimary: (address) => adapter.openPrimary(address),
    harmfulSettings: () => adapter.harmfulSettings(),
    createSubscriber: (events, sharded) => adapter.createSubscriber(events, sharded),
    close: () => adapter.close(),
  }
}

/**
 * Returns the mutated script. Throws unless `from` occurs exactly once, because the test would otherwise prove
 * nothing.
 */
export function applyMutation({ name, source }: Script, { from, to }: ScriptMutation): Script {
  if (source.split(from).length !== 2)
    throw new Error(`Script ${name} must contain this text exactly once: ${from}`)
  const text = source.replace(from, () => to)
  return { name, source: text, sha: createHash('sha1').update(text).digest('hex') }
}
