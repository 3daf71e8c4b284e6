/** Mutants are deliberately broken copies of the library. They show that the checks can fail in a real run. */
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Check } from './checks/findings.ts'
import { isolateClusterPrimary } from './faults/cluster.ts'
import { REDIS_NETWORK_FAULTS, WORKER_FAULTS } from './faults/common.ts'
import { DATA_LOSS_FAULTS } from './faults/data-loss.ts'
import type { Fault } from './faults/fault.ts'
import { isolateSentinelPrimary } from './faults/sentinel.ts'
import { SINGLE_FAULTS } from './faults/single.ts'
import { TempFolder } from './runner/temp-folder.ts'
import type { TopologyName } from './topologies/topology.ts'
import type { WorkloadProfile } from './worker/protocol.ts'
import type { LockKind } from './workloads/lock-specs.ts'

/** A text replacement in one file under `src`. `from` must occur exactly once. */
interface Edit {
  readonly file: string
  readonly from: string
  readonly to: string
}

export interface Mutant {
  readonly name: string
  readonly description: string
  /** Defaults to all kinds. */
  readonly kind?: LockKind
  /** Defaults to `single`. */
  readonly topology?: TopologyName
  /** The watchdog's TTL. Defaults to that of the topology. */
  readonly watchdogMs?: number
  /** Without an edit, the library is intact, but the workers set `renewals: false`. */
  readonly edit?: Edit
  /** The fault that triggers the bug, if it needs one. It is injected repeatedly. */
  readonly fault?: Fault
  readonly profile: WorkloadProfile
  /** Each of these checks must report a finding. */
  readonly detectedBy: readonly Check[]
}

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const LUA_FOLDER = 'stores/redis/lua'

const MIXED_HOLDS = { longHoldRate: 0.15, singleAttemptRate: 0.2, fixedLeaseRate: 0.4, pauseMs: 60 }
const SHORT_HOLDS = { longHoldRate: 0, singleAttemptRate: 0, fixedLeaseRate: 0.4, pauseMs: 20 }
const LONG_HOLDS = { longHoldRate: 0.5, singleAttemptRate: 0, fixedLeaseRate: 0.4, pauseMs: 60 }
const RENEWED_HOLDS = { longHoldRate: 1, singleAttemptRate: 0, fixedLeaseRate: 0, pauseMs: 60 }

/** What the mutants share that let an isolated primary prolong or grant leases. */
function underIsolation(topology: 'sentinel' | 'cluster'): Omit<Mutant, 'name' | 'description'> {
  return {
    topology,
    // The new primary must grant within the lease that the old one renewed last, even on a busy machine.
    watchdogMs: 4_000,
    fault: topology === 'sentinel' ? isolateSentinelPrimary : isolateClusterPrimary,
    profile: RENEWED_HOLDS,
    detectedBy: ['overlap', 'server'],
  }
}

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'acquire-blind',
    description: 'acquiring a held lock does not check the owner',
    kind: 'lock',
    edit: {
      file: `${LUA_FOLDER}/lock/acquire.lua`,
      from: `local held = redis.call('hget', lock, owner)`,
      to: `local held = redis.call('hlen', lock) > 0 and '1'`,
    },
    profile: MIXED_HOLDS,
    detectedBy: ['overlap', 'server', 'theft', 'canary', 'update'],
  },
  {
    name: 'count-inflated',
    description: 'a first hold is stored as five',
    kind: 'lock',
    edit: {
      file: `${LUA_FOLDER}/lock/acquire.lua`,
      from: `redis.call('hset', lock, owner, '1')`,
      to: `redis.call('hset', lock, owner, '5')`,
    },
    profile: SHORT_HOLDS,
    detectedBy: ['count'],
  },
  {
    name: 'release-skipped',
    description: 'a release leaves its owner on the server',
    kind: 'lock',
    edit: {
      file: `${LUA_FOLDER}/include/release-owner.lua`,
      from: `local found = redis.call('hdel', lock, owner)`,
      to: `local found = redis.call('hexists', lock, owner)`,
    },
    profile: SHORT_HOLDS,
    detectedBy: ['ghost'],
  },
  {
    name: 'release-mute',
    description: 'a release notifies no waiter',
    kind: 'lock',
    edit: {
      file: `${LUA_FOLDER}/lock/release.lua`,
      from: `if released == 1 then`,
      to: `if released == 2 then`,
    },
    profile: SHORT_HOLDS,
    detectedBy: ['wakeup'],
  },
  {
    name: 'renewal-fails',
    description: 'every renewal fails with an error',
    kind: 'lock',
    edit: { file: `${LUA_FOLDER}/lock/renew.lua`, from: `local results = {}`, to: `local results = nil` },
    profile: RENEWED_HOLDS,
    detectedBy: ['kept'],
  },
  {
    name: 'queue-turned',
    description: 'a new waiter on a fair lock joins the front of the queue',
    kind: 'fair',
    edit: {
      file: `${LUA_FOLDER}/include/fair/enqueue.lua`,
      from: `redis.call('rpush', queue, owner)`,
      to: `redis.call('lpush', queue, owner)`,
    },
    // Any stall of the overtaken waiter excuses it, so its wait must be short.
    profile: SHORT_HOLDS,
    detectedBy: ['order'],
  },
  {
    name: 'clock-ignored',
    description: "`fencingTokens: 'clock'` is ignored, so tokens restart when the counter is lost",
    kind: 'fenced',
    edit: { file: `${LUA_FOLDER}/include/issue-token.lua`, from: `fencingTokens == 'clock'`, to: `false` },
    fault: DATA_LOSS_FAULTS.flush,
    profile: MIXED_HOLDS,
    detectedBy: ['token'],
  },
  {
    name: 'fence-down',
    description: 'the fence accepts stale tokens',
    kind: 'fenced',
    edit: {
      file: `${LUA_FOLDER}/guard/access.lua`,
      from: `if tonumber(ARGV[1]) < floor then`,
      to: `if false then`,
    },
    fault: WORKER_FAULTS.stopWorker,
    profile: LONG_HOLDS,
    detectedBy: ['fence'],
  },
  {
    name: 'permits-of-the-dead',
    description: 'the permits of dead holders never expire',
    kind: 'permits',
    edit: {
      file: `${LUA_FOLDER}/include/permits/expiry.lua`,
      from: `return redis.call('zrangebyscore', leases, '-inf', atMs, 'limit', 0, limit)`,
      to: `return {}`,
    },
    fault: WORKER_FAULTS.killWorker,
    profile: MIXED_HOLDS,
    detectedBy: ['regrant'],
  },
  {
    name: 'latch-twice',
    description: 'a resent count-down is applied twice',
    kind: 'mutex',
    edit: { file: `${LUA_FOLDER}/latch/count-down.lua`, from: `\nif record then`, to: `\nif false then` },
    fault: REDIS_NETWORK_FAULTS.lostLatchReplies,
    profile: MIXED_HOLDS,
    detectedBy: ['latch'],
  },
  {
    name: 'semaphore-twice',
    description: 'a resent request for unleased permits is applied twice',
    kind: 'mutex',
    edit: { file: `${LUA_FOLDER}/semaphore/acquire.lua`, from: `\nif record then`, to: `\nif false then` },
    fault: REDIS_NETWORK_FAULTS.lostPermitReplies,
    profile: MIXED_HOLDS,
    detectedBy: ['unleased'],
  },
  {
    name: 'reservation-ignored',
    description: 'a grant ignores the reservation of a starving waiter',
    kind: 'read-write',
    edit: {
      file: `${LUA_FOLDER}/include/reservation.lua`,
      from: `return tonumber(waitedMs) < tonumber(theirWaitedMs) and`,
      to: `return false and`,
    },
    fault: REDIS_NETWORK_FAULTS.distantWorker,
    profile: SHORT_HOLDS,
    detectedBy: ['starvation'],
  },
  // No script takes part in what the next five break, so they patch TypeScript.
  {
    name: 'no-restart-pause',
    description: 'grants do not wait after a restart',
    kind: 'lock',
    edit: {
      file: 'stores/redis/lost-locks/restarts.ts',
      from: 'const PAUSE_MS = 2_000',
      to: 'const PAUSE_MS = 0',
    },
    fault: SINGLE_FAULTS.restartEmpty,
    profile: SHORT_HOLDS,
    detectedBy: ['restart'],
  },
  {
    name: 'evictions-ignored',
    description: 'grants continue while the server evicts locks',
    kind: 'lock',
    edit: {
      file: 'stores/redis/lost-locks/evictions.ts',
      from: `if (policy === 'noeviction' ||`,
      to: `if (true ||`,
    },
    fault: DATA_LOSS_FAULTS.evict,
    profile: SHORT_HOLDS,
    detectedBy: ['eviction'],
  },
  {
    name: 'idle-among-evictions',
    description: 'evictions do not make renewals more frequent',
    kind: 'lock',
    edit: { file: 'lease/hold/watchdog.ts', from: 'evictsIdleKeys === true', to: 'evictsIdleKeys === null' },
    fault: DATA_LOSS_FAULTS.evict,
    profile: SHORT_HOLDS,
    detectedBy: ['idle'],
  },
  {
    name: 'no-wait',
    description: 'grants wait for no replica',
    kind: 'lock',
    topology: 'replicas',
    edit: {
      file: 'stores/redis/replication/replica-tracker.ts',
      from: `return acks === 0 ? undefined :`,
      to: `return acks >= 0 ? undefined :`,
    },
    profile: SHORT_HOLDS,
    detectedBy: ['confirmed'],
  },
  {
    name: 'dead-is-alive',
    description: 'a killed process counts as alive, so its lock lasts until its TTL ends',
    kind: 'lock',
    topology: 'sqlite',
    // Stalls do not count as waiting, so the lease must last much longer than the bound.
    watchdogMs: 3_000,
    edit: { file: 'stores/sql/sqlite/processes.ts', from: "=== 'ESRCH'", to: "=== 'ENEVER'" },
    fault: WORKER_FAULTS.killWorker,
    profile: RENEWED_HOLDS,
    detectedBy: ['takeover'],
  },
  ...(['sentinel', 'cluster'] as const).map((topology) => ({
    name: `${topology}-without-renewals`,
    description: 'grants wait for all replicas, but renewals for none',
    ...underIsolation(topology),
  })),
  {
    name: 'sentinel-silence-agrees',
    description: 'Sentinels that do not answer write off the missing replicas',
    edit: {
      file: 'stores/redis/replication/witnesses/sentinels.ts',
      from: `if (views.length === 0) return 'silent'`,
      to: `if (views.length === 0) return { known, promotable: prompt }`,
    },
    ...underIsolation('sentinel'),
  },
  {
    name: 'cluster-trusts-the-list',
    description: 'a replica is written off as soon as its primary stops listing it',
    edit: {
      file: 'stores/redis/replication/witnesses/cluster.ts',
      from: `contactAtMs >= lostReplicaAtMs + SILENCE_MARGIN_MS`,
      to: `true`,
    },
    ...underIsolation('cluster'),
  },
]

/** A copy of `src` with the mutant's change. */
export class MutatedSource implements Disposable {
  /** The file to load Holdfast from. */
  readonly source: string
  readonly #folder = new TempFolder('holdfast-mutant-')

  constructor(edit: Edit) {
    cpSync(join(ROOT, 'src'), join(this.#folder.path, 'src'), { recursive: true })
    writeFileSync(join(this.#folder.path, 'package.json'), '{ "type": "module" }')
    symlinkSync(join(ROOT, 'node_modules'), join(this.#folder.path, 'node_modules'))
    this.#applyEdit(edit)
    if (edit.file.endsWith('.lua')) this.#generateLuaScripts()
    this.source = pathToFileURL(join(this.#folder.path, 'src/index.ts')).href
  }

  [Symbol.dispose](): void {
    this.#folder[Symbol.dispose]()
  }

  #applyEdit({ file, from, to }: Edit): void {
    const path = join(this.#folder.path, 'src', file)
    const text = readFileSync(path, 'utf8')
    if (text.split(from).length !== 2)
      throw new Error(`cannot apply the mutant: src/${file} must contain this text exactly once: ${from}`)
    writeFileSync(
      path,
      text.replace(from, () => to),
    )
  }

  #generateLuaScripts(): void {
    const generatorPath = join(ROOT, 'tools/build/build-lua.mjs')
    const { status, stderr } = spawnSync(process.execPath, [generatorPath, '--root', this.#folder.path], {
      encoding: 'utf8',
    })
    if (status !== 0) throw new Error(`generating the mutant's Lua scripts failed:\n${stderr}`)
  }
}
