import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../src/index.ts'
import { expectToOutlast, PATIENT } from '../../contract/refusals.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { startProxy } from '../../support/proxy.ts'
import { writeForServer } from '../../support/zookeeper/files.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'

function startWithPassword(password: string): Promise<DatabaseServer> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-logins-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const logins = join(folder, 'server.jaas')
  const loginModule = 'org.apache.zookeeper.server.auth.DigestLoginModule'
  writeForServer(logins, `Server { ${loginModule} required user_ann="${password}"; };`)
  return startZookeeper({
    settings: { 'authProvider.1': 'org.apache.zookeeper.server.auth.SASLAuthenticationProvider' },
    properties: { 'java.security.auth.login.config': logins },
  })
}

test('a login that is refused for a later session is an outage', async () => {
  await using accepting = await startWithPassword('secret')
  await using refusing = await startWithPassword('rotated')
  using proxy = await startProxy({ port: accepting.port, opaque: true })
  // The other server does not know the session. It says so only after the session's timeout.
  const options = { ...PATIENT, lockWatchdogTimeout: 4_000, zookeeper: { login: 'sasl' } } as const
  await using holdfast = await connect(`zookeeper://ann:secret@127.0.0.1:${proxy.port}/locks`, options)
  const moveTo = ({ port }: DatabaseServer): Promise<void> => {
    proxy.retarget(port)
    proxy.cutAll()
    return Promise.resolve()
  }
  await expectToOutlast(holdfast, 'refused', {
    begin: () => moveTo(refusing),
    end: () => moveTo(accepting),
    reason: /AuthFailed/,
  })
})

test('a connection that breaks during the first SASL request is retried, and not taken for a refusal', async () => {
  await using server = await startWithPassword('secret')
  using proxy = await startProxy({ port: server.port, opaque: true })
  const saslOpcode = 102
  proxy.dropRequest(({ bytes }) => bytes.readInt32BE(8) === saslOpcode)
  const options = { ...PATIENT, zookeeper: { login: 'sasl' } } as const
  await using holdfast = await connect(`zookeeper://ann:secret@127.0.0.1:${proxy.port}/locks`, options)
  expect(await holdfast.lock('a').using(() => 'done')).toBe('done')
  expect(proxy.accepted).toBeGreaterThan(1)
})
