/** Runs the lock contract over clients that hide the internals that Holdfast uses. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { passThroughRun } from '../../../../src/stores/redis/clients/adapter.js'
import { Holdfast } from '../../../../src/index.js'
import { CLIENTS, type ClientKind } from '../../../contract/clients.js'
import { redisEnvironment } from '../../../contract/redis-environment.js'
import { SUITES } from '../../../contract/suites.js'
import { TOPOLOGIES } from '../../../contract/topologies.js'
import { Harness } from '../../../contract/harness.js'
import { eventually } from '../../../support/eventually.js'
import { withoutMembers, CLIENT_INTERNALS } from '../../../support/client-internals.js'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.js'
import { INCR, delivery, run } from './calls.js'

const SETUP_TIMEOUT_MS = 60_000

function hidden(name: 'ioredis 6' | 'node-redis 6'): ClientKind {
  const library = name === 'ioredis 6' ? 'ioredis' : 'node-redis'
  const kind = CLIENTS[name]
  const open: ClientKind['open'] = async (entry) => {
    const client = await kind.open(entry)
    return { ...client, raw: withoutMembers(client.raw, CLIENT_INTERNALS[library]) }
  }
  return { ...kind, open }
}

describe.each(['ioredis 6', 'node-redis 6'] as const)('%s with its internals hidden', (name) => {
  describe.each(['single', 'cluster'] as const)('%s', (topology) => {
    const open = () => redisEnvironment(hidden(name), TOPOLOGIES[topology])
    SUITES.lock(new Harness(open, { realTime: true, cluster: topology === 'cluster' }))
  })
})

describe('a node-redis Sentinel client with its internals hidden', () => {
  let group: SentinelGroup
  beforeAll(async () => {
    group = await startSentinelGroup({ proxied: true, noFailover: true })
  }, SETUP_TIMEOUT_MS)
  afterAll(() => group[Symbol.asyncDispose]())

  it.each(['node-redis 5', 'node-redis 6'] as const)(
    '%s does not resend a script after a lost reply, and either supports waiting for replicas or explains why it cannot',
    async (name) => {
      const ports = group.sentinels.map((sentinel) => group.portOf(sentinel))
      const client = await CLIENTS[name].open({ kind: 'sentinel', ports, name: PRIMARY_NAME })
      const raw = withoutMembers(client.raw, CLIENT_INTERNALS['node-redis'])
      const adapter = createAdapter(raw)
      const primary = await group.primary()
      const call = { script: INCR, keys: [name], args: [] }
      await run(adapter, INCR, [name])
      group.proxyOf(primary).dropReply('EVALSHA')
      const interrupted = delivery()
      await expect(adapter.run(call, passThroughRun(interrupted))).rejects.toMatchObject({
        outcome: 'unknown',
      })
      expect(interrupted.atMostOnce).toBe(false)
      await eventually(() => adapter.readiness === 'ready', 'the client has reconnected')
      expect(await run(adapter, INCR, [name])).toBe(3)

      const holdfast = new Holdfast(raw, { replication: { acks: 'all' } })
      const acquired = holdfast.lock(`lock:${name}`).acquire({ waitTime: 5_000 })
      if (name === 'node-redis 6') expect(await (await acquired).release()).toBe('released')
      else await expect(acquired).rejects.toThrow(/cannot be duplicated: set `replication: \{ acks: 0 \}`/)
      await holdfast.close()
      client.destroy()
    },
  )
})
