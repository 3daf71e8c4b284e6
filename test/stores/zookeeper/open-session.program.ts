/** Opens and closes a session, then opens another and exits without closing it. */
import { openTestSession } from '../../support/zookeeper/session.ts'

const [url = ''] = process.argv.slice(2)
const session = await openTestSession(url)
console.log(session.state)
await session.close()
console.log('closed')
await openTestSession(url)
console.log('left open')
