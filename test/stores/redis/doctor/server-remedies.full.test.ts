/** Carries out the advice for a server's settings, on a server that another application uses. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Holdfast, type FindingCode } from 'holdfast'
import { eventually } from '../../../support/eventually.ts'
import { readPage } from '../../../support/manual.ts'
import { startReplicas, waitForReplicas } from '../../../support/replicas.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { findingsWithCode } from './fixture.ts'

async function remedyOf(url: string, code: FindingCode): Promise<string> {
  return findingsWithCode(await Holdfast.doctor(url), code)[0]?.remedy ?? ''
}

/** Sends the advice's CONFIG SET commands, and waits for the INFO fields that it names. */
async function follow(advice: string, server: RedisServer): Promise<void> {
  for (const [command] of advice.matchAll(/CONFIG SET \S+ \w+/g)) await server.send(...command.split(' '))
  for (const [field] of advice.matchAll(/aof_\w+:\w+/g))
    await eventually(async () => String(await server.send('INFO')).includes(field), field)
}

test.for(['manual', 'doctor'])(
  'data survives a restart after AOF is turned on as the %s says',
  async (source) => {
    const steps = readPage('docs/stores/redis.md').section('Settings of the server')
    const [settings] = steps.blocks('text')
    await using server = await startRedis()
    await server.send('DEBUG', 'POPULATE', 100)
    await server.send('SAVE')
    // The rewrite takes a while, as on a large server.
    await server.send('CONFIG', 'SET', 'rdb-key-save-delay', 5_000)
    await follow(
      source === 'manual'
        ? steps.text.slice(0, steps.text.indexOf(settings))
        : await remedyOf(server.url, 'no-persistence'),
      server,
    )
    await server.kill()
    const args = settings
      .trimEnd()
      .split('\n')
      .flatMap((line) => `--${line}`.split(' '))
    await using restarted = await startRedis({ dir: server.dir, args })
    expect(await restarted.send('DBSIZE')).toBe(100)
  },
)

test("the remedy for watches keeps another application's key events", async () => {
  await using server = await startRedis({ args: ['--notify-keyspace-events', 'Ex'] })
  await follow(await remedyOf(server.url, 'keyspace-events'), server)
  expect(await server.send('CONFIG', 'GET', 'notify-keyspace-events')).toContain('AKE')
})

test('the remedy for publishing works for a user who has all channels', async () => {
  await using server = await startRedis()
  await server.send(...'ACL SETUSER shop on >secret ~* &* +@all -publish'.split(' '))
  const url = server.url.replace('//', '//shop:secret@')
  const [, rules = ''] = /ACL SETUSER … (.*?) \(/.exec(await remedyOf(url, 'acl-channel')) ?? []
  await server.send('ACL', 'SETUSER', 'shop', ...rules.split(' '))
  expect(await remedyOf(url, 'acl-channel')).toBe('')
})

test("a replica's eviction and persistence are noted until their remedies are applied", async () => {
  await using group = await startReplicas({ replicas: 1 })
  const check = async () => findingsWithCode(await Holdfast.doctor(group.primary.url), 'replica-settings')
  for (const replica of group.replicas) await replica.send('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru')
  const findings = await check()
  expect(findings.map(({ severity }) => severity)).toEqual(['note', 'note'])
  for (const replica of group.replicas) for (const { remedy } of findings) await follow(remedy, replica)
  expect(await check()).toEqual([])
})

test.for([
  ['redis.conf', '', /`(CONFIG REWRITE)`/],
  ['an aclfile', 'aclfile users.acl', /`(ACL SAVE)`/],
] as const)(
  'a user that is saved to %s as the manual says survives a restart',
  async ([, config, advice]) => {
    await using server = await startRedis()
    writeFileSync(join(server.dir, 'users.acl'), '')
    await using configured = await startRedis({ dir: server.dir, config: [config] })
    await configured.send('ACL', 'SETUSER', 'orders', 'on', '>secret')
    const command = readPage('docs/stores/redis-security.md').find(advice)
    await configured.send(...command.split(' '))
    await configured.restart({ keepData: true })
    expect(await configured.send('AUTH', 'orders', 'secret')).toBe('OK')
  },
)

test('the remedy for replica-priority survives a restart', async () => {
  await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
  await using replica = await startRedis({
    config: [`replicaof 127.0.0.1 ${primary.port}`, 'replica-priority 0'],
  })
  await waitForReplicas(primary, 1)
  const remedy = await remedyOf(primary.url, 'replica-priority')
  await follow(remedy, replica)
  if (remedy.includes('configuration')) await replica.send('CONFIG', 'REWRITE')
  await replica.kill()
  await replica.start()
  expect(await replica.send('CONFIG', 'GET', 'replica-priority')).toContain('100')
})
