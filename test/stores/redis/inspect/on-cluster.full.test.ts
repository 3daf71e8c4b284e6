/** `holdfast.locks()` on a cluster, where every primary has locks but only one has the holder's presence record. */
import type { LockInUse } from 'holdfast'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { CLUSTER_CLIENTS, connectToCluster } from '../cluster/clients.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'

let cluster: TestCluster
beforeAll(async () => {
  cluster = await startCluster({ replicas: 0, noFailover: true })
}, 60_000)
afterAll(() => cluster[Symbol.asyncDispose]())

/** Returns one name of the form `job:N` for each primary. */
async function oneNamePerPrimary(): Promise<readonly string[]> {
  const names = new Map<unknown, string>()
  for (let i = 0; names.size < cluster.nodes.length; i += 1) {
    const name = `job:${String(i)}`
    const primary = await cluster.primaryOf(slotOf(name))
    if (!names.has(primary)) names.set(primary, name)
  }
  return [...names.values()].sort()
}

it.each(Object.keys(CLUSTER_CLIENTS))(
  'locks() over %s lists the locks on all cluster primaries, with their holders',
  async (client) => {
    await using one = await connectToCluster(client, cluster.port, { identity: { name: 'billing' } })
    await using other = await connectToCluster(client, cluster.port, { identity: { name: 'reports' } })
    const names = await oneNamePerPrimary()
    const leases = await Promise.all(names.map((name) => one.holdfast.lock(name).acquire()))
    const found: LockInUse[] = []
    for await (const lock of other.holdfast.locks({ pattern: 'job:*' })) found.push(lock)
    found.sort((a, b) => (a.name < b.name ? -1 : 1))
    expect(found.map(({ name }) => name)).toEqual(names)
    for (const { holders } of found) expect(holders.map(({ process }) => process?.name)).toEqual(['billing'])
    for (const lease of leases) expect(await lease.release()).toBe('released')
  },
)
