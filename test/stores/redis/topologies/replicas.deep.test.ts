import { afterEach, describe, expect, it } from 'vitest'
import { startMasters } from '../../../support/masters.ts'
import {
  startReplicas,
  writeThrough,
  type Replicas,
  type ReplicasOptions,
} from '../../../support/replicas.ts'

const clean: AsyncDisposable[] = []
afterEach(async () => {
  for (const one of clean.splice(0)) await one[Symbol.asyncDispose]()
})

async function start(options?: ReplicasOptions): Promise<Replicas> {
  const servers = await startReplicas(options)
  clean.push(servers)
  return servers
}

describe('the test primary with replicas', () => {
  it('replicates to two read-only replicas by default', async () => {
    const { primary, replicas } = await start()
    await writeThrough(primary, 2, 'SET', 'a', 1)
    expect(await Promise.all(replicas.map((replica) => replica.send('GET', 'a')))).toEqual(['1', '1'])
    await expect(replicas[0]?.send('SET', 'a', 2)).rejects.toThrow(/^READONLY/)
  })

  it('becomes a replica when another server is promoted', async () => {
    const servers = await start()
    const before = servers.primary
    const after = await servers.promote()
    expect(servers.primary).toBe(after)
    expect(servers.replicas).toContain(before)
    await after.send('SET', 'a', 1)
    await expect(before.send('SET', 'a', 1)).rejects.toThrow(/^READONLY/)
  })

  it('loses only the unreplicated writes in `loseWritesInFailover`', async () => {
    const servers = await start()
    const before = servers.primary
    await writeThrough(before, 2, 'SET', 'kept', 1)
    const answer = await servers.loseWritesInFailover(() => before.send('SET', 'lost', 1))
    expect(answer).toBe('OK')
    expect(before.running).toBe(false)
    expect(await servers.primary.send('MGET', 'kept', 'lost')).toEqual(['1', null])
  })

  it('is reached by its replicas through a proxy with `proxied`', async () => {
    const servers = await start({ proxied: true, replicas: 1 })
    const proxy = servers.proxyOf(servers.primary)
    expect(servers.portOf(servers.primary)).toBe(proxy.port)
    expect(proxy.count('PSYNC')).toBeGreaterThan(0)
    await servers.promote()
    expect(servers.proxyOf(servers.primary).count('PSYNC')).toBeGreaterThan(0)
  })
})

describe('`startMasters`', () => {
  it('starts five independent primaries by default', async () => {
    const masters = await startMasters()
    clean.push(masters)
    const infos = await Promise.all(masters.servers.map((server) => server.send('INFO')))
    expect(new Set(infos.map((info) => /run_id:(\w+)/.exec(String(info))?.[1])).size).toBe(5)
    expect(infos.every((info) => String(info).includes('role:master\r\nconnected_slaves:0'))).toBe(true)
  })
})
