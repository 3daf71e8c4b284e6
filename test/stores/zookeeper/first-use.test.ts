import { beforeAll } from 'vitest'
import { connect } from '../../../src/index.ts'
import { firstConnectionSuite } from '../../contract/first-connection.suite.ts'
import { firstUseSuite } from '../../contract/first-use.suite.ts'
import { startForSuite } from '../../contract/servers.ts'
import { zookeeperEnvironment } from '../../contract/zookeeper-environment.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'

const server = startForSuite(() => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } }))
const privateRoot = (password: string) => `${server().url.replace('//', `//app:${password}@`)}/private`

beforeAll(async () => {
  await (await connect(privateRoot('secret'), { zookeeper: { login: 'digest', acl: 'creator' } })).close()
})

firstUseSuite(() => server().url, {
  // The environment stops the server that it is given, but the later tests need this one.
  environment: () =>
    zookeeperEnvironment(() => Promise.resolve({ url: server().url, stop: () => Promise.resolve() })),
  sessions: true,
})
firstConnectionSuite(server, { url: () => `${privateRoot('wrong-secret')}/locks`, reason: /Auth/ })
