import { waitlistSuite } from './waitlist.suite.js'

waitlistSuite({ store: 'postgres', kind: 'lock' })
waitlistSuite({ store: 'redis', kind: 'mutex' })
waitlistSuite({ store: 'redis', kind: 'write' })
