import type { HoldfastOptions, Lease } from 'holdfast'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { IOREDIS_6, NODE_REDIS_6, type Variant } from '../clients/variants.ts'
import { eventually } from '../../../support/eventually.ts'
import { connectInstance, startReplicated, type ConnectedInstance, type Replicated } from './fixture.ts'

const NAME = 'line'
const QUEUE = `redisson_lock_queue:{${NAME}}`

describe.each([IOREDIS_6, NODE_REDIS_6])('a fair lock over $name, with replicas', (variant: Variant) => {
  let servers: Replicated
  const open: ConnectedInstance[] = []

  beforeAll(async () => {
    servers = await startReplicated()
  })
  afterEach(async () => {
    for (const replica of servers.replicas) replica.resume()
    await Promise.all(open.splice(0).map((one) => one[Symbol.asyncDispose]()))
  })
  afterAll(() => servers[Symbol.asyncDispose]())

  async function start(options: HoldfastOptions): Promise<ConnectedInstance> {
    const made = await connectInstance(variant, servers, options)
    open.push(made)
    return made
  }

  /** Returns the queued owners whose wake-up channel has a subscriber. */
  async function listening(): Promise<readonly string[]> {
    const owners = (await servers.primary.send('LRANGE', QUEUE, 0, -1)) as readonly string[]
    const channels = (await servers.primary.send('PUBSUB', 'CHANNELS')) as readonly string[]
    return owners.filter((owner) => channels.includes(`redisson_lock__channel:{${NAME}}:${owner}`))
  }

  it('a waiter whose grant was not replicated retries with a new owner ID and subscribes under that ID', async () => {
    const { holdfast: holder } = await start({ replication: { acks: 0 } })
    const { holdfast: waiter } = await start({ replication: { acks: 2, timeout: 100 } })
    const first = await holder.fairLock(NAME).acquire()
    const waiting = waiter.fairLock(NAME).acquire()
    waiting.catch(() => undefined)
    await eventually(async () => (await listening()).length === 1, 'the waiter has subscribed')
    const [before] = await listening()

    for (const replica of servers.replicas) replica.pause()
    await first.release()
    // Take the lock between two of the waiter's attempts, whose grants are all undone.
    let second: Lease | null = null
    const taken = async (): Promise<boolean> => {
      second = await holder.fairLock(NAME).tryAcquire()
      return second !== null
    }
    await eventually(taken, 'the holder has taken the lock again')
    for (const replica of servers.replicas) replica.resume()

    await eventually(async () => (await listening()).length === 1, 'the waiter has subscribed again')
    expect(await listening()).not.toEqual([before])
    await (second as Lease | null)?.release()
    await (await waiting).release()
  })
})
