/** The child process of idle-process.ts. It prints each step that it stays alive to finish. */
import assert from 'node:assert/strict'
import { connect, createHoldfast } from '../../../../src/index.ts'

const [url = '', ...names] = process.argv.slice(2)
const options = {
  keyPrefix: `${process.pid}:`,
  commandTimeout: 20_000,
  unavailableAfter: 40_000,
}
const holdfast = createHoldfast(url, options)

/** Outlasts several checks for work, on a timer that does not keep the process alive. */
const survive = () => new Promise((resolve) => setTimeout(resolve, 400).unref())

/** Releases after a time that only the grant can keep the process alive for. */
async function hold(acquiring: Promise<{ release(): Promise<unknown> }>): Promise<void> {
  const grant = await acquiring
  await survive()
  await grant.release()
}

const steps: Record<string, () => Promise<unknown>> = {
  lease: () => hold(holdfast.lock('lease').acquire()),
  permit: () => hold(holdfast.semaphore('permit', { permits: 1 }).acquire()),
  term: () => hold(holdfast.leader('term').campaign()),
  waiter: async () => {
    await holdfast.lock('waiter').acquire({ leaseTime: 2_500 })
    await createHoldfast(url, options)
      .lock('waiter')
      .using(() => undefined)
  },
  lostCallback: () =>
    holdfast
      .lock('lost')
      .using(async (lease) => {
        await holdfast.lock('lost').forceRelease()
        await lease.extend(30_000).catch(() => undefined)
        await survive()
      })
      .catch(() => undefined),
  release: async () => {
    const impatient = createHoldfast(url, { ...options, keyPrefix: '', commandTimeout: 500 })
    const lease = await impatient.lock('release').acquire()
    console.log('acquired')
    await steps['input']?.()
    await lease.release()
  },
  lateWork: async () => {
    const closing = await connect(url, options)
    await new Promise<void>((started) => {
      void closing.lock('endless').using(() => new Promise(() => started()))
    })
    const job = closing.once('late', { every: 3_600_000 }, () => closing.close({ drain: 0, finish: true }))
    await assert.rejects(job, { reason: 'closed' })
    assert.equal((await holdfast.jobs({ pattern: 'late' }))[0]?.outcome, 'unknown')
    assert.equal(await holdfast.lock('late').isLocked(), false)
  },
  scan: () => holdfast.locks({ pattern: 'none' }).next(),
  watch: async () => {
    const watch = holdfast.watch('watched', { onChange: () => undefined })
    await watch.ready
    await survive()
    await watch.close()
  },
  observer: async () => {
    const signal = AbortSignal.timeout(1_000)
    try {
      for await (const leader of holdfast.leader('observed').observe({ signal })) console.log(leader)
    } catch (error) {
      if (!signal.aborted) throw error
    }
  },
  unreferencedWatch: () => holdfast.watch('watched', { onChange: () => undefined, keepAlive: false }).ready,
  input: () => new Promise((resolve) => process.stdin.on('end', resolve).resume()),
}
for (const name of names) {
  await steps[name]?.()
  console.log(name)
}
