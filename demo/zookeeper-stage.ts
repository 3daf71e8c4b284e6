/** The user's ZooKeeper: the demo has nodes of its own there, and removes them. */
import { randomBytes } from 'node:crypto'
import { Holdfast } from '../src/index.js'
import { systemClock } from '../src/util/clock.js'
import { openSession, parseZooKeeperAddress } from '../src/stores/zookeeper/clients/open-session.js'
import type { Counter } from './counter.js'
import { NoServerError, oneLine, type Stage } from './stage.js'

const PATIENCE_MS = 10_000
const COUNTER = '/counter'
/** Beside the locks, whose names are all that is below their node. */
const COUNTERS = '-counter'

/** The address, without who logs in. */
function shownAddress(url: string): string {
  return url.replace(/\/\/[^/@]*@/, '//***@')
}

export async function zookeeperStage(given: string): Promise<Stage> {
  const name = `holdfast-demo-${randomBytes(3).toString('hex')}`
  const url = `${given.replace(/\/+$/, '')}/${name}`
  const opened = await Promise.all([Holdfast.connect(url), counterOnZooKeeper(url, true)]).catch(
    (error: unknown) => {
      throw new NoServerError(`cannot reach ${shownAddress(given)}: ${oneLine(error)}`)
    },
  )
  const [holdfast, { counter, close }] = opened
  return {
    title: `your ZooKeeper at ${shownAddress(given)}, nodes below ${name}`,
    place: { url, keyPrefix: '' },
    shown: 'the first in the line',
    async look(lock) {
      const holder = await holdfast.lock(lock).holder()
      return holder === undefined ? 'nobody' : `…${holder.owner.slice(-4)}`
    },
    counter,
    // The servers remove a node that has lost its last place.
    remove: () => Promise.resolve(),
    async [Symbol.asyncDispose]() {
      await holdfast.close({ drain: 0 })
      await close()
    },
  }
}

/** A counter in the data of a node. `own`: it is made, and removed at the end. */
export async function counterOnZooKeeper(
  url: string,
  own = false,
): Promise<{ readonly counter: Counter; readonly close: () => Promise<void> }> {
  const address = parseZooKeeperAddress(url + COUNTERS)
  const times = { timeoutMs: PATIENCE_MS, openTimeoutMs: PATIENCE_MS }
  const session = await openSession({ address, acl: 'open', clock: systemClock, ...times })
  if (own) await session.create(COUNTER, Buffer.from('0'), 'ephemeral')
  return {
    counter: {
      async read() {
        await session.sync(COUNTER)
        return Number((await session.getData(COUNTER)).data.toString())
      },
      async write(value) {
        await session.setData(COUNTER, Buffer.from(String(value)))
      },
    },
    close: () => session.close(),
  }
}
