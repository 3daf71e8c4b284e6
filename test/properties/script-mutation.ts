import { createHash } from 'node:crypto'
import type { ClientAdapter, Script, ScriptCall } from '../../src/stores/redis/clients/adapter.js'

/** A script broken on purpose: in the text of one script some words are replaced. */
export interface ScriptMutation {
  readonly script: string
  readonly from: string
  readonly to: string
}

/** The same port, but for one script, which takes the place of the one of its name. */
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
    harmfulSettings: () => adapter.harmfulSettings(),
    createSubscriber: (events, sharded) => adapter.createSubscriber(events, sharded),
    close: () => adapter.close(),
  }
}

/** @throws if the words are not there: then nothing would be broken, and nothing proved */
export function applyMutation({ name, source }: Script, { from, to }: ScriptMutation): Script {
  if (source.split(from).length !== 2) throw new Error(`${name} has not once: ${from}`)
  const text = source.replace(from, () => to)
  return { name, source: text, sha: createHash('sha1').update(text).digest('hex') }
}
