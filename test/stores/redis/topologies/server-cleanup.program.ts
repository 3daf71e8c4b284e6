/** Starts servers, prints their pids, and runs until it is killed. */
import { startSentinelGroup } from '../../../support/sentinel.js'

const { data, sentinels } = await startSentinelGroup()
data[1]?.pause()
console.log(JSON.stringify([...data, ...sentinels].map(({ pid }) => pid)))
setInterval(() => undefined, 60_000)
