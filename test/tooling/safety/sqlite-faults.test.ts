import { expect, onTestFinished, test } from 'vitest'
import { Random } from '../../../safety/random.js'
import { TOPOLOGY_PLANS } from '../../../safety/topologies/plans.js'
import { loadLibrary } from '../../../src/stores/sql/sqlite/library.js'

test('the fault that stops one SQLite worker first lets it finish its write', async () => {
  const { open, shared } = TOPOLOGY_PLANS.sqlite
  await using topology = await open()
  const connection = (await loadLibrary(undefined)).open(topology.endpoint().url.replace('sqlite:', ''))
  onTestFinished(() => connection.close())
  connection.exec('BEGIN IMMEDIATE')
  const lockedAtStops = []
  const victim = {
    stop: () => lockedAtStops.push(topology.isWriteLocked()),
    resume: () => topology.isWriteLocked() && connection.exec('COMMIT'),
  }

  await shared.stopWorker.inject({ topology, random: new Random('stop'), watchdogMs: 1 }, victim)

  expect(lockedAtStops).toEqual([true, false])
})
