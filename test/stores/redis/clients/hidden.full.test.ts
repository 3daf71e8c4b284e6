/** All that a lock promises, over clients that hide what we use beside their public methods. */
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

const LONG = 60_000

function hidden(name: 'ioredis 6' | 'node-redis 6'): ClientKind {
  const library = name === 'ioredis 6' ? 'ioredis' : 'node-redis'
  const kind = CLIENTS[name]
  const open: ClientKind['open'] = async (entry) => {
    const client = await kind.open(entry)
    return { ...client, raw: withoutMembers(client.raw, CLIENT_INTERNALS[library]) }
  }
  return { ...kind, open }
}

describe.each(['ioredis 6', 'node-redis 6'] as const)('over %s that hides its private parts', (name) => {
  describe.each(['single', 'cluster'] as const)('%s', (topology) => {
    const open = () => redisEnvironment(hidden(name), TOPOLOGIES[topology])
    SUITES.lock(new Harness(open, { realTime: true, cluster: topology === 'cluster' }))
  })
})

describe('behind Sentinels, over node-redis that hides its private parts', () => {
  let watched: SentinelGroup
  beforeAll(async () => {
    watched = await startSentinelGroup({ proxied: true, noFailover: true })
  }, LONG)
  afterAll(() => watched[Symbol.asyncDispose]())

  it.each(['node-redis 5', 'node-redis 6'] as const)('%s sends once, and replicas confirm', async (name) => {
    const ports = watched.sentinels.map((sentinel) => watched.portOf(sentinel))
    const client = await CLIENTS[name].open({ kind: 'sentinel', ports, name: PRIMARY_NAME })
    const raw = withoutMembers(client.raw, CLIENT_INTERNALS['node-redis'])
    const port = createAdapter(raw)
    const primary = await watched.primary()
    const call = { script: INCR, keys: [name], args: [] }
    await run(port, INCR, [name])
    watched.proxyOf(primary).dropReply('EVALSHA')
    const doubtful = delivery()
    await expect(port.run(call, passThroughRun(doubtful))).rejects.toMatchObject({ outcome: 'unknown' })
    expect(doubtful.atMostOnce).toBe(false)
    await eventually(() => port.readiness === 'ready', 'the link is up again')
    expect(await run(port, INCR, [name])).toBe(3)

    const holdfast = new Holdfast(raw, { replication: { acks: 'all' } })
    const acquired = holdfast.lock(`lock:${name}`).acquire({ waitTime: 5_000 })
    if (name === 'node-redis 6') expect(await (await acquired).release()).toBe('released')
    else await expect(acquired).rejects.toThrow(/cannot be duplicated: set `replication: \{ acks: 0 \}`/)
    await holdfast.close()
    client.destroy()
  })
})
