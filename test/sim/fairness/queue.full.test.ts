import { queueSuite } from './queue.suite.js'

queueSuite({ store: 'postgres', kind: 'lock' })
queueSuite({ store: 'redis', kind: 'mutex' })
