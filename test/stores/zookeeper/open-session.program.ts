/** Opens a session and closes it, then opens another one and ends without a farewell. */
import { openTestSession } from '../../support/zookeeper/session.js'

const [url = ''] = process.argv.slice(2)
const session = await openTestSession(url)
console.log(session.state)
await session.close()
console.log('closed')
await openTestSession(url)
console.log('left open')
