/** The doctor finds missing ACL permissions, needs few permissions itself, and leaves no keys behind. */
import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { DoctorOptions, DoctorReport } from 'holdfast'
import { OBJECT_KINDS } from '../../../../src/engine/facts.ts'
import { requiredCommands, ACL_REQUIREMENTS } from '../../../../src/stores/redis/doctor/requirements.ts'
import { createsKey, probeCommand } from '../../../../src/stores/redis/doctor/probes.ts'
import { IOREDIS_6, NODE_REDIS_6, type Variant } from '../clients/variants.ts'
import { documentedAclRules } from '../../../support/acl-rules.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { codesIn, findingsWithCode, openInstance, instanceOver } from './fixture.ts'

/** Commands that clients send when they connect. */
const HANDSHAKE_RULES = ['+client', '+hello', '+info']

let server: RedisServer
let users = 0
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

async function runDoctorAs(
  rules: readonly string[],
  options: DoctorOptions = {},
  variant: Variant = NODE_REDIS_6,
): Promise<DoctorReport> {
  users += 1
  const username = `app${String(users)}`
  await server.send('ACL', 'SETUSER', username, 'reset', 'on', '>secret', ...rules)
  await using one = await openInstance(variant, server.port, { client: { username, password: 'secret' } })
  return await one.holdfast.doctor({ name: 'app:doctor', ...options })
}

const everything = ['+@all', '~*', '&*']
const permissionCodes = (report: DoctorReport): readonly string[] =>
  codesIn(report).filter((code) => code.startsWith('acl-') || code === 'subscriber-fails')

describe.each([IOREDIS_6, NODE_REDIS_6])('doctor() over $name', (variant) => {
  test('accepts the documented ACL permissions and leaves no keys behind', async () => {
    const objects = OBJECT_KINDS.filter((object) => object !== 'watch')
    const report = await runDoctorAs(
      [...HANDSHAKE_RULES, ...documentedAclRules(objects, 'app:*')],
      { objects },
      variant,
    )
    expect(permissionCodes(report)).toEqual([])
    expect(await server.send('DBSIZE')).toBe(0)
  })

  test('reports a denied command only for the lock types that need that command', async () => {
    const lacking = ['-hget', '-zscore', '-decrby']
    const report = await runDoctorAs([...everything, ...lacking], {}, variant)
    const reported = findingsWithCode(report, 'acl-object').map(({ what }) => what)
    const readers = OBJECT_KINDS.filter((object) => ACL_REQUIREMENTS[object].commands.includes('hget'))
    expect(reported.filter((what) => / hget\b/.test(what)).length).toBe(readers.length)
    expect(reported.find((what) => what.includes('for fairLock:'))).toContain('commands hget zscore.')
    expect(reported.find((what) => what.includes('for semaphore:'))).toContain('commands decrby.')
    expect(reported.some((what) => what.includes('for mutex:'))).toBe(false)
    expect(await server.send('DBSIZE')).toBe(0)
  })
})

describe.each(OBJECT_KINDS)('doctor() checking the permissions for %s', (object) => {
  const { commands, keys, channels } = ACL_REQUIREMENTS[object]

  test('reports exactly the denied command, for each required command', async () => {
    for (const command of commands) {
      const report = await runDoctorAs([...everything, `-${command}`], { objects: [object] })
      const [finding, ...more] = findingsWithCode(report, 'acl-object')
      expect(more).toEqual([])
      // A command that creates a key is probed only if the user may also delete the key.
      const [severity, what] = [finding?.severity, finding?.what]
      expect({ command, severity, what }).toEqual({
        command,
        severity: 'error',
        what: `app${String(users)} lacks permissions for ${object}: commands ${command}.`,
      })
      expect(finding?.remedy).toContain(`+${command}`)
    }
    expect(await server.send('DBSIZE')).toBe(0)
  })

  test('reports each denied key pattern', async () => {
    const patterns = ['app:*', ...keys.map(({ pattern }) => pattern)]
    for (const missing of patterns) {
      const rest = patterns.filter((pattern) => pattern !== missing).map((pattern) => `~${pattern}`)
      const report = await runDoctorAs(['+@all', '&*', ...rest], { objects: [object] })
      const [finding] = findingsWithCode(report, 'acl-object')
      expect(finding?.what).toContain(`keys ${missing === 'app:*' ? '<your names>' : missing}`)
    }
  })

  test('reports a denied pub/sub channel if the lock type needs a channel', async () => {
    const report = await runDoctorAs(['+@all', '~*', 'resetchannels'], { objects: [object] })
    const [channel] = channels
    if (channel === undefined) {
      expect(permissionCodes(report)).toEqual([])
      return
    }
    const { pattern } = channel
    expect(findingsWithCode(report, 'acl-channel').map(({ what }) => what)).toEqual([
      `app${String(users)} may not publish on the channels for ${object}: ${pattern}.`,
    ])
    expect(permissionCodes(report)).toEqual(['acl-channel', 'subscriber-fails'])
    const allowed = await runDoctorAs(['+@all', '~*', `&${pattern}`], { objects: [object] })
    expect(permissionCodes(allowed)).toEqual([])
  })
})

test('doctor() reports subscriber-fails if SUBSCRIBE is denied', async () => {
  const report = await runDoctorAs([...everything, '-subscribe'])
  expect(permissionCodes(report)).toEqual(['subscriber-fails'])
})

test.each(['eval', 'evalsha'])('doctor() reports acl-scripts if %s is denied', async (command) => {
  const report = await runDoctorAs([...everything, `-${command}`])
  expect(permissionCodes(report)).toEqual(['acl-scripts'])
  expect(findingsWithCode(report, 'acl-scripts')[0]?.what).toContain(command)
})

test('doctor() reports acl-database if SELECT is denied to a client of database 1', async () => {
  const codes = async (...rules: readonly string[]): Promise<readonly string[]> => {
    await server.send('ACL', 'SETUSER', 'elsewhere', 'reset', 'on', '>secret', ...everything, ...rules)
    const client = new Redis({ port: server.port, db: 1, username: 'elsewhere', password: 'secret' })
    client.on('error', () => undefined)
    await using one = instanceOver(client, () => client.disconnect())
    return permissionCodes(await one.holdfast.doctor())
  }
  expect(await codes('-select')).toEqual(['acl-database'])
  expect(await codes()).toEqual([])
})

test('doctor() lists the missing permissions and the refused queries for a user who may only run scripts', async () => {
  const report = await runDoctorAs(['+client', '+hello', '+eval', '+evalsha'], {}, NODE_REDIS_6)
  const reported = findingsWithCode(report, 'acl-object').map(({ what }) => what)
  for (const object of OBJECT_KINDS) {
    const what = reported.find((text) => text.includes(`for ${object}:`)) ?? ''
    const unreported = ACL_REQUIREMENTS[object].commands.filter(
      (command) => !createsKey(command) && !what.includes(command),
    )
    expect(unreported, object).toEqual([])
  }
  const [{ what } = { what: '' }] = findingsWithCode(report, 'not-told')
  for (const question of ['INFO', 'CONFIG GET', 'TIME']) expect(what).toContain(question)
  // The probes have already shown which commands exist.
  expect(what).not.toContain('COMMAND INFO')
})

test('doctor() warns about denied keys for every lock type by default, and suggests the `name` option', async () => {
  const report = await runDoctorAs(['+@all', '&*', '~other:*'])
  expect(new Set(findingsWithCode(report, 'acl-object').map(({ severity }) => severity))).toEqual(
    new Set(['warning']),
  )
  expect(findingsWithCode(report, 'acl-object')[0]?.remedy).toContain('set the name option')
  expect(findingsWithCode(report, 'acl-object').length).toBe(OBJECT_KINDS.length)
})

test("the doctor's permission probes create no key, except for the commands that `createsKey()` identifies", async () => {
  for (const command of requiredCommands({ objects: OBJECT_KINDS, fencingTokens: 'clock' }).filter(
    (one) => !createsKey(one),
  )) {
    await server.send(...probeCommand(command, 'app:nothing')).catch(() => undefined)
    expect(await server.send('DBSIZE'), command).toBe(0)
  }
})

test('doctor() reports commands that the server lacks, even if COMMAND is denied', async () => {
  await using withoutZscore = await startRedis({ args: ['--rename-command', 'ZSCORE', ''] })
  await using one = await openInstance(IOREDIS_6, withoutZscore.port)
  const report = await one.holdfast.doctor()
  expect(findingsWithCode(report, 'command-missing')).toMatchObject([{ severity: 'error' }])
  expect(findingsWithCode(report, 'command-missing')[0]).toMatchObject({
    what: 'The server lacks these commands: zscore.',
    consequence: 'these features do not work: fairLock, permitSemaphore.',
  })
  expect(findingsWithCode(report, 'acl-object')).toEqual([])
  await using withoutSubscribe = await startRedis({ args: ['--rename-command', 'SUBSCRIBE', ''] })
  await using waiter = await openInstance(NODE_REDIS_6, withoutSubscribe.port)
  const reported = findingsWithCode(await waiter.holdfast.doctor(), 'command-missing')
  expect(reported.map(({ what }) => what)).toEqual(['The server lacks these commands: subscribe.'])
  await withoutZscore.send('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', '+@all', '-command', '~*', '&*')
  await using restricted = await openInstance(IOREDIS_6, withoutZscore.port, {
    client: { username: 'app', password: 'secret' },
  })
  expect(findingsWithCode(await restricted.holdfast.doctor(), 'command-missing')).toHaveLength(1)
  await using unrestricted = await openInstance(IOREDIS_6, server.port)
  expect(findingsWithCode(await unrestricted.holdfast.doctor(), 'command-missing')).toEqual([])
})
