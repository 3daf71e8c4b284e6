/** Starts servers, tells their process ids, and never ends. */
import { startSentinelGroup } from '../../../support/sentinel.js'

const { data, sentinels } = await startSentinelGroup()
data[1]?.pause()
console.log(JSON.stringify([...data, ...sentinels].map(({ pid }) => pid)))
setInterval(() => undefined, 60_000)
