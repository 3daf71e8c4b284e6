import { expect, test } from 'vitest'
import { resolveZooKeeper } from '../../../src/options/zookeeper-options.ts'

test('`zookeeper.tls` accepts PEM as text or as bytes', () => {
  const tls = { ca: 'authority', cert: Buffer.from('certificate'), key: new TextEncoder().encode('key') }
  expect(resolveZooKeeper({ tls }).tls).toEqual({ ca: 'authority', cert: 'certificate', key: 'key' })
})

test.for(['digest', 'sasl'] as const)('`zookeeper.login` accepts %s', (login) => {
  expect(resolveZooKeeper({ login }).login).toBe(login)
})

test.for<[object, string]>([
  [{ login: 'kerberos' }, `zookeeper.login must be 'digest' or 'sasl', but is another string`],
  [{ acl: true }, `zookeeper.acl must be 'open' or 'creator', but is true`],
  [{ createRoot: 'false' }, 'zookeeper.createRoot must be a boolean, but is the string "false"'],
  [{ tls: { ca: Promise.resolve('authority') } }, 'zookeeper.tls.ca must be text or bytes, but is a promise'],
])('refuses the `zookeeper` option %j', ([options, message]) => {
  expect(() => resolveZooKeeper(options)).toThrow(new TypeError(message))
})
