/** Exits while a `minHold` is running. */
import { Holdfast } from '../../../src/index.js'

const holdfast = await Holdfast.connect(process.argv[2] ?? '')
await holdfast.lock('exiting').using({ minHold: 600_000 }, () => undefined)
process.exit()
