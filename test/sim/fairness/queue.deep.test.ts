import { queueSuite } from './queue.suite.js'

queueSuite({ store: 'redis', kind: 'fencedLock' })
queueSuite({ store: 'postgres', kind: 'fencedLock' })
queueSuite({ store: 'postgres', kind: 'mutex' })
