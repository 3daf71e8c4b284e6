// Uses the main features on each store whose address is an argument, and prints each warning and passed step.
// runtimes.suite.ts runs this program on Bun and Deno.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, createHoldfast } from 'holdfast'

const WATCHDOG_TIMEOUT_MS = 1_500

process.on('warning', (warning) => console.log(`warning: ${warning.code} ${warning.message}`))

const STEPS = {
  async exclusion(one, other) {
    let counter = 0
    const increment = async () => {
      const value = counter
      await sleep(1)
      counter = value + 1
    }
    await Promise.all([one, other, one, other].map((holdfast) => holdfast.lock('counter').using(increment)))
    assert.equal(counter, 4)
  },

  async nesting(one) {
    const lock = one.lock('nested')
    const holdCountOf = (lease) => lease.holdCount
    assert.equal(await lock.using((within) => lock.using({ within }, holdCountOf)), 2)
    assert.equal(await lock.using((lease) => lease.run(async () => await lock.using(holdCountOf))), 2)
    assert.equal(await lock.using((lease) => lease.run(() => lock.using(holdCountOf))), 2)
    // Bun's stack traces do not show that the holder awaits the call, so there it waits until it is aborted.
    const isBun = 'bun' in process.versions
    const signal = isBun ? globalThis.AbortSignal.timeout(50) : undefined
    const selfWait = lock.using(async () => await lock.using({ signal }, holdCountOf))
    await assert.rejects(selfWait, { name: isBun ? 'TimeoutError' : 'SelfHeldError' })
  },

  async renewal(one, other) {
    await one.lock('renewed').using(async () => {
      await sleep(WATCHDOG_TIMEOUT_MS * 1.2)
      await assert.rejects(other.lock('renewed').acquire({ waitTime: 50 }), { code: 'HOLDFAST_WAIT_TIMEOUT' })
    })
  },

  async loss(one, other) {
    const work = ({ signal }) => Promise.all([once(signal, 'abort'), other.lock('lost').forceRelease()])
    await assert.rejects(one.lock('lost').using(work), { code: 'HOLDFAST_LEASE_LOST' })
  },

  async singleFlight(one, other) {
    let stored
    let runs = 0
    const call = (holdfast) =>
      holdfast.singleFlight('value', { check: () => stored }, () => (stored = ++runs))
    assert.deepEqual(await Promise.all([one, other, one, other].map(call)), [1, 1, 1, 1])
  },
}

async function runSteps(address) {
  const open = () => connect(address, { lockWatchdogTimeout: WATCHDOG_TIMEOUT_MS })
  const instances = [await open(), await open()]
  for (const [name, step] of Object.entries(STEPS)) {
    await step(...instances)
    console.log(`${new URL(address).protocol} ${name}`)
  }
  await Promise.all(instances.map((holdfast) => holdfast.close()))
}

for (const address of process.argv.slice(2)) await runSteps(address)

const { Bun } = globalThis
if (Bun !== undefined)
  assert.throws(() => createHoldfast(new Bun.SQL('postgres://127.0.0.1/app')), /Pass an address/)
