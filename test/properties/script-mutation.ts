import { createHash } from 'node:crypto'
import type { ClientAdapter, Script, ScriptCall } from '../../src/stores/redis/clients/adapter.js'

/** A script broken on purpose: in the text of one script some words are replaced. */
export interface Change {
  readonly script: string
  readonly from: string
  readonly to: string
}

/** The same port, but for one script, which takes the place of the one of its name. */
export function changed(port: ClientAdapter, script: Script): ClientAdapter {
  const altered = (call: ScriptCall): ScriptCall =>
    call.script.name === script.name ? { ...call, script } : call
  return {
    library: port.library,
    cluster: port.cluster,
    keyPrefix: port.keyPrefix,
    database: port.database,
    seedAddress: port.seedAddress,
    get readiness() {
      return port.readiness
    },
    get connectionGeneration() {
      return port.connectionGeneration
    },
    markOwned: () => port.markOwned(),
    onReadonly: () => port.onReadonly(),
    onceReady: (listener) => port.onceReady(listener),
    onReconnect: (listener) => port.onReconnect(listener),
    run: (call, delivery) => port.run(altered(call), delivery),
    command: (words, key, delivery) => port.command(words, key, delivery),
    runAndWait: (call, delivery, demand) => port.runAndWait(altered(call), delivery, demand),
    primaryOf: (key) => port.primaryOf(key),
    query: (command, key) => port.query(command, key),
    primaries: () => port.primaries(),
    queryAt: (address, command) => port.queryAt(address, command),
    openConnection: (address) => port.openConnection(address),
    harmfulSettings: () => port.harmfulSettings(),
    createSubscriber: (events, sharded) => port.createSubscriber(events, sharded),
    close: () => port.close(),
  }
}

/** @throws if the words are not there: then nothing would be broken, and nothing proved */
export function rewritten({ name, source }: Script, { from, to }: Change): Script {
  if (source.split(from).length !== 2) throw new Error(`${name} has not once: ${from}`)
  const text = source.replace(from, () => to)
  return { name, source: text, sha: createHash('sha1').update(text).digest('hex') }
}
