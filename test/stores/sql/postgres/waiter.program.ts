/** A process that has nothing else to do while it waits for a lock. */
import { connect } from '../../../../src/index.ts'

const [url = '', name = ''] = process.argv.slice(2)
await using holdfast = await connect(url)
await holdfast.lock(name).using({ pollInterval: 20 }, () => console.log('granted'))
