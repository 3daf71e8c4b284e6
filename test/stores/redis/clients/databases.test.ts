/** The numbered databases of one server hold separate locks. */
import { expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { startRedis } from '../../../support/server.js'

test('a multi-lock on two databases of one server reports the loss of one member', async () => {
  await using server = await startRedis()
  await using one = await Holdfast.connect(`${server.url}/1`)
  await using two = await Holdfast.connect(`${server.url}/2`)
  await using operator = await Holdfast.connect(`${server.url}/2`)
  const lease = await one.multiLock([one.lock('job'), two.lock('job')]).acquire()
  await operator.lock('job').forceRelease()
  expect(await lease.release()).toBe('stolen')
})
