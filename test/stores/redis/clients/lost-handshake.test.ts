import { expect, test } from 'vitest'
import { connectTo } from '../../../../src/stores/redis/clients/connect.ts'
import { openFixture } from '../../../faults/support/fixture.ts'
import { simulateEachTest } from '../../../sim/each-test.ts'
import { eventually } from '../../../support/eventually.ts'
import type { Request } from '../../../support/proxy-rules.ts'

simulateEachTest()

test('a client that connect() created recovers from resets during its handshake', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const owned = await connectTo(`redis://127.0.0.1:${proxy.port}`, 10_000)
  fixture.defer(() => owned.close())
  const lock = fixture.holdfast({}, owned.client).lock('x')
  const lease = await lock.acquire()
  const isHandshake = ({ argv }: Request) => argv.includes('LIB-NAME')
  proxy.dropRequest(isHandshake, 2)
  proxy.cutAll()
  await eventually(() => proxy.count(isHandshake) === 4, 'the client connects after two resets')
  expect(await lock.isLocked()).toBe(true)
  expect(await lease.release()).toBe('released')
})
