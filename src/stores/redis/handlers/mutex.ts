import { newDelivery, type Delivery } from '../../../engine/engine.js'
import type {
  ForceReply,
  ForeignReply,
  Handlers,
  InspectReply,
  MutexOperation,
  Release,
  ReleaseReply,
} from '../../../engine/operations.js'
import { mutexChannel, mutexTombstone, reservationKey } from '../names.js'
import type { Done } from '../native-commands.js'
import * as scripts from '../scripts.js'
import { ended, orBusy, type Grave } from './slot-migration.js'
import { EXEMPT, nameOf, ownerOf, renewReply, type ScriptRunner } from './script-runner.js'

type MutexRelease = Release<'mutex.release'>

/** The plain lock's operations as scripts, or as commands of the server's own. */
export const mutexCommands: Handlers<MutexOperation, [ScriptRunner, Delivery], true> = {
  'mutex.acquire': ({ name, owner, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const tombstone = mutexTombstone(name, owner)
    const reservation = reservationKey('mutex', name)
    const args = { mutex: name, tombstone, reservation, owner, leaseMs, waitedMs }
    return orBusy(runner.send(scripts.mutexAcquire, args, delivery), runner, {
      owner,
      look: () => inspect(name, runner),
    })
  },
  'mutex.release': (operation, runner, delivery) => {
    const direct = operation.entombMs === 0 ? endDirectly(operation, runner, delivery) : undefined
    if (direct === undefined) return endByScript(operation, runner, delivery)
    return direct.then((done) =>
      done === undefined
        ? endByScript(operation, runner, delivery)
        : { outcome: done.told ? 'released' : 'unannounced' },
    )
  },
  'mutex.renew': ({ holds, ttlMs }, runner, delivery) => {
    const args = { mutexes: holds.map(nameOf), ttlMs, owners: holds.map(ownerOf) }
    return runner.send(scripts.mutexRenew, args, delivery).then(renewReply)
  },
  'mutex.inspect': ({ name }, runner, delivery) => inspect(name, runner, delivery),
  'mutex.force': ({ name, owners }, runner, delivery) => {
    const [owner] = owners
    if (owner === undefined) return Promise.resolve({ outcome: 'none' })
    const args = { mutex: name, owner, channel: mutexChannel(name), publish: runner.publish }
    const byScript = (): Promise<ForceReply> => runner.send(scripts.mutexForce, args, delivery)
    const direct = runner.natives.delete({ key: name, value: owner }, messageFor(name, runner), delivery)
    if (direct === undefined) return byScript()
    return direct.then((done) =>
      done === undefined ? byScript() : { outcome: done.told ? 'freed' : 'unannounced' },
    )
  },
}

function endByScript(
  { name, owner, keepMs, entombMs }: MutexRelease,
  runner: ScriptRunner,
  delivery: Delivery,
): Promise<ReleaseReply | ForeignReply> {
  const end = ({ tombstone, entombMs }: Grave): Promise<ReleaseReply | ForeignReply> => {
    const [channel, publish] = [mutexChannel(name), runner.publish]
    const args = { mutex: name, tombstone, owner, channel, publish, keepMs, entombMs }
    return runner.send(scripts.mutexRelease, args, delivery)
  }
  const grave = { tombstone: entombMs === 0 ? name : mutexTombstone(name, owner), entombMs }
  return ended(grave, end, { own: name, runner, delivery })
}

/** Undefined: the server has no such commands. */
function endDirectly(
  { name, owner, keepMs }: MutexRelease,
  runner: ScriptRunner,
  delivery: Delivery,
): Promise<Done | undefined> | undefined {
  const held = { key: name, value: owner }
  const message = messageFor(name, runner)
  if (keepMs === 0) return runner.natives.delete(held, message, delivery)
  // The name that the script gives to the rest of a minimum hold.
  return runner.natives.set(held, { value: `${owner}:0`, ttlMs: keepMs }, { message, delivery })
}

function messageFor(name: string, runner: ScriptRunner): readonly string[] {
  return [runner.publish, mutexChannel(name), '0']
}

function inspect(name: string, runner: ScriptRunner, delivery = newDelivery()): Promise<InspectReply> {
  return runner.send(scripts.mutexInspect, { mutex: name }, delivery).then(inspectReply)
}

function inspectReply(reply: scripts.MutexInspectReply | ForeignReply): InspectReply {
  if (reply.outcome !== 'held') return reply
  return { outcome: 'held', ttlMs: reply.ttlMs, holders: new Map([[reply.holder, 1]]) }
}
