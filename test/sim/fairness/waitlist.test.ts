import { waitlistSuite } from './waitlist.suite.ts'

waitlistSuite({ store: 'redis', kind: 'lock' })
