/** A background task of node-cron runs in a process of its own, which waits only 5 s for the coordinator. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import cron from 'node-cron'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect } from '../../../src/index.ts'
import { engineOf } from '../../compat/releases/libraries.ts'
import { Gate } from '../../contract/concurrency.ts'

test('a claim that is answered after the task has given up does not block later ticks', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-cron-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'task.mjs')
  writeFileSync(file, 'export function task() {}')
  await using holdfast = await connect('memory:', { commandTimeout: 60_000 })
  const engine = engineOf(holdfast)
  const execute = engine.execute.bind(engine)
  const gaveUp = new Gate()
  vi.spyOn(engine, 'execute').mockImplementation(async (...args) => {
    const reply = await execute(...args)
    if (args[0].op === 'tick.claim') await gaveUp.opened
    return reply
  })

  const runCoordinator = holdfast.cronCoordinator()
  const task = cron.schedule('* * * * * *', file, { name: 'report', distributed: true, runCoordinator })
  onTestFinished(() => task.destroy())
  task.on('execution:skipped', ({ reason }) => {
    if (reason === 'coordinator-error') gaveUp.open()
  })
  let runs = 0
  task.on('execution:finished', () => {
    runs += 1
  })
  await gaveUp.opened
  await expect.poll(() => runs).toBeGreaterThan(0)
}, 60_000)
