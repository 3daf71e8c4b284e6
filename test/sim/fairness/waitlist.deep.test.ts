import { waitlistSuite } from './waitlist.suite.ts'

waitlistSuite({ store: 'postgres', kind: 'lock' })
waitlistSuite({ store: 'redis', kind: 'fencedLock' })
waitlistSuite({ store: 'postgres', kind: 'fencedLock' })
waitlistSuite({ store: 'postgres', kind: 'mutex' })
waitlistSuite({ store: 'postgres', kind: 'write' })
waitlistSuite({ store: 'redis', kind: 'mutex' })
waitlistSuite({ store: 'redis', kind: 'write' })
