/** Waits for a fair lock until it is killed. */
import { Holdfast } from '../../../src/index.js'

const [url = '', name = ''] = process.argv.slice(2)
const holdfast = await Holdfast.connect(url)
await holdfast.fairLock(name).acquire()
