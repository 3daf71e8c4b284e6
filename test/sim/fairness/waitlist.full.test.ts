import { waitlistSuite } from './waitlist.suite.js'

waitlistSuite({ store: 'postgres', kind: 'lock' })
