import { describe, expect, it } from 'vitest'
import { ServerList } from '../../../../../src/stores/zookeeper/clients/server-list.ts'
import { simulateEachTest } from '../../../../sim/each-test.ts'
import { NameServer } from '../../../../support/name-server.ts'
import { resolveNames } from '../../../../support/zookeeper/dns.ts'

const [A, B, C] = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
const listOf = (...hosts: string[]): ServerList =>
  new ServerList(hosts.map((host) => ({ host, port: 2_181 })))

/** Fails every address until the list backs off, and returns them in order. */
async function round(list: ServerList): Promise<string[]> {
  const tried: string[] = []
  do tried.push(await list.next(50).then(({ ip }) => ip, String))
  while (list.recordFailure() === 0)
  return tried
}

it.each([[[A, B, C]], [['all.test']]])(
  'ServerList tries every address of %j, starting at a random one',
  async (hosts) => {
    resolveNames({ 'all.test': [A, B, C, A] })
    const rounds = await Promise.all(Array.from({ length: 100 }, () => round(listOf(...hosts))))
    for (const tried of rounds) expect([...tried].sort()).toEqual([A, B, C])
    expect(new Set(rounds.map(([first]) => first)).size).toBe(3)
  },
)

it('ServerList resolves a name again in each round, and tries IPv4 first', async () => {
  const records = { 'all.test': [A] }
  resolveNames(records)
  const list = listOf('all.test')
  expect(await round(list)).toEqual([A])
  records['all.test'] = ['::1', B]
  expect(await round(list)).toEqual([B, '::1'])
  expect(list.size).toBe(2)
})

it('ServerList resolves again after a working connection fails, and tries the failed address last', async () => {
  const records = { 'all.test': [A, B] }
  resolveNames(records)
  const list = listOf('all.test')
  const { ip } = await list.next(50)
  list.recordSuccess()
  records['all.test'] = [ip, C]
  list.recordFailure()
  expect(await round(list)).toEqual([C, ip])
})

it('ServerList moves on when a DNS lookup fails or times out', async () => {
  resolveNames({ 'slow.test': 'silent' })
  expect((await round(listOf('slow.test', 'gone.test', A))).sort()).toEqual([
    A,
    'Error: getaddrinfo ENOTFOUND gone.test',
    'Error: the DNS lookup of slow.test timed out after 50 ms',
  ])
})

it('ServerList backs off after each failed round, longer each time, up to a second', () => {
  const list = listOf(A, B, C)
  const pauses = Array.from({ length: 60 }, () => list.recordFailure())
  expect(pauses.filter((ms) => ms === 0)).toHaveLength(40)
  const [first = 0, ...more] = pauses.filter((ms) => ms > 0)
  expect(first).toBeLessThanOrEqual(50)
  expect(more.at(-1)).toBeGreaterThanOrEqual(500)
  expect(Math.max(...more)).toBeLessThanOrEqual(1_000)
  list.recordSuccess()
  expect([list.recordFailure(), list.recordFailure()]).toEqual([0, 0])
  expect(list.recordFailure()).toBeLessThanOrEqual(50)
})

describe('with lookups of 5 s', () => {
  simulateEachTest()

  it.each([1, 3])('ServerList uses an overdue lookup of one of %i names', async (count) => {
    const names = new NameServer()
    names.delayMs = 5_000
    const list = listOf(...Array.from({ length: count }, (_, index) => `${index}.${names.host}`))
    for (let attempt = 0; attempt < 2; attempt++) await expect(list.next(2_000)).rejects.toThrow('DNS lookup')
    expect(await list.next(2_000)).toMatchObject({ ip: A })
    expect(names.lookupCount).toBe(count)
  })

  it('ServerList reports a mistyped host as such, and does not remember it at the next lookup', async () => {
    const names = new NameServer()
    names.delayMs = Infinity
    names.failure = { code: 'ENOTFOUND', afterMs: 5_000 }
    const list = listOf(names.host)
    await expect(list.next(6_000)).rejects.toThrow('ENOTFOUND')
    await expect(list.next(2_000)).rejects.toThrow(/timed out after 2000 ms$/)
  })
})
