/** Starts servers, tells their process ids, and never ends. */
import { startWatched } from '../../../support/sentinel.js'

const { data, sentinels } = await startWatched()
data[1]?.pause()
console.log(JSON.stringify([...data, ...sentinels].map(({ pid }) => pid)))
setInterval(() => undefined, 60_000)
