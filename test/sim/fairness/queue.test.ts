import { queueSuite } from './queue.suite.js'

queueSuite({ store: 'redis', kind: 'lock' })
