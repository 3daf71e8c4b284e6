import { waitlistSuite } from './waitlist.suite.js'

waitlistSuite({ store: 'redis', kind: 'lock' })
