import { newDelivery, type Delivery } from '../../../engine/engine.js'
import type {
  ForceReleaseReply,
  WrongTypeReply,
  Handlers,
  InspectReply,
  MutexOperation,
  ReleaseRequest,
  ReleaseReply,
} from '../../../engine/operations.js'
import { mutexChannel, mutexTombstoneKey, reservationKey } from '../names.js'
import type { NativeResult } from '../native-commands.js'
import * as scripts from '../scripts.js'
import { releaseWithFallback, withBusyFallback, type TombstoneArgs } from './slot-migration.js'
import { IGNORE_RESERVATIONS, nameOf, ownerOf, toRenewReply, type ScriptRunner } from './script-runner.js'

type MutexRelease = ReleaseRequest<'mutex.release'>

/**
 * The handlers for mutex operations. Releases use native commands instead of scripts where the server has
 * them.
 */
export const mutexHandlers: Handlers<MutexOperation, [ScriptRunner, Delivery], true> = {
  'mutex.acquire': ({ name, owner, leaseMs, waitedMs = IGNORE_RESERVATIONS }, runner, delivery) => {
    const tombstone = mutexTombstoneKey(name, owner)
    const reservation = reservationKey('mutex', name)
    const args = { mutex: name, tombstone, reservation, owner, leaseMs, waitedMs }
    return withBusyFallback(runner.send(scripts.mutexAcquire, args, delivery), runner, {
      owner,
      inspect: () => inspectMutex(name, runner),
    })
  },
  'mutex.release': (operation, runner, delivery) => {
    const nativeResult =
      operation.tombstoneMs === 0 ? releaseNatively(operation, runner, delivery) : undefined
    if (nativeResult === undefined) return releaseByScript(operation, runner, delivery)
    return nativeResult.then((result) =>
      result === undefined
        ? releaseByScript(operation, runner, delivery)
        : { outcome: result.published ? 'released' : 'unannounced' },
    )
  },
  'mutex.renew': ({ holds, ttlMs }, runner, delivery) => {
    const args = { mutexes: holds.map(nameOf), ttlMs, owners: holds.map(ownerOf) }
    return runner.send(scripts.mutexRenew, args, delivery).then(toRenewReply)
  },
  'mutex.inspect': ({ name }, runner, delivery) => inspectMutex(name, runner, delivery),
  'mutex.force': ({ name, owners }, runner, delivery) => {
    const [owner] = owners
    if (owner === undefined) return Promise.resolve({ outcome: 'none' })
    const args = { mutex: name, owner, channel: mutexChannel(name), publish: runner.publish }
    const forceByScript = (): Promise<ForceReleaseReply> => runner.send(scripts.mutexForce, args, delivery)
    const nativeResult = runner.nativeCommands.delete(
      { key: name, value: owner },
      publishCommand(name, runner),
      delivery,
    )
    if (nativeResult === undefined) return forceByScript()
    return nativeResult.then((result) =>
      result === undefined ? forceByScript() : { outcome: result.published ? 'freed' : 'unannounced' },
    )
  },
}

function releaseByScript(
  { name, owner, keepMs, tombstoneMs }: MutexRelease,
  runner: ScriptRunner,
  delivery: Delivery,
): Promise<ReleaseReply | WrongTypeReply> {
  const release = ({ tombstone, tombstoneMs }: TombstoneArgs): Promise<ReleaseReply | WrongTypeReply> => {
    const [channel, publish] = [mutexChannel(name), runner.publish]
    const args = { mutex: name, tombstone, owner, channel, publish, keepMs, tombstoneMs }
    return runner.send(scripts.mutexRelease, args, delivery)
  }
  const tombstoneArgs = { tombstone: tombstoneMs === 0 ? name : mutexTombstoneKey(name, owner), tombstoneMs }
  return releaseWithFallback(tombstoneArgs, release, { objectKey: name, runner, delivery })
}

/** Releases with a native command. Returns or resolves to undefined if the script must be used instead. */
function releaseNatively(
  { name, owner, keepMs }: MutexRelease,
  runner: ScriptRunner,
  delivery: Delivery,
): Promise<NativeResult | undefined> | undefined {
  const expectedEntry = { key: name, value: owner }
  const message = publishCommand(name, runner)
  if (keepMs === 0) return runner.nativeCommands.delete(expectedEntry, message, delivery)
  // Keep the mutex taken for the rest of its minimum hold time by storing the placeholder owner `<owner>:0`,
  // as mutex/release.lua does.
  return runner.nativeCommands.set(
    expectedEntry,
    { value: `${owner}:0`, ttlMs: keepMs },
    { message, delivery },
  )
}

function publishCommand(name: string, runner: ScriptRunner): readonly string[] {
  return [runner.publish, mutexChannel(name), '0']
}

function inspectMutex(name: string, runner: ScriptRunner, delivery = newDelivery()): Promise<InspectReply> {
  return runner.send(scripts.mutexInspect, { mutex: name }, delivery).then(toInspectReply)
}

function toInspectReply(reply: scripts.MutexInspectReply | WrongTypeReply): InspectReply {
  if (reply.outcome !== 'held') return reply
  return { outcome: 'held', ttlMs: reply.ttlMs, holders: new Map([[reply.holder, 1]]) }
}
