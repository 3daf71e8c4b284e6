/** Starts the tick 1 of a job that never ends. Arguments: port, watchdog timeout in ms. */
import { Holdfast } from '../../../src/index.js'

const [port, timeout] = process.argv.slice(2)
const holdfast = await Holdfast.connect(`redis://127.0.0.1:${String(port)}`, {
  lockWatchdogTimeout: Number(timeout),
})
await holdfast.once('report', { at: 1 }, () => {
  console.log('running')
  return new Promise(() => undefined)
})
