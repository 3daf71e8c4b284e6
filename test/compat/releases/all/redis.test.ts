/** Runs the latest release's contracts on Redis: each object once, with the client and topology of its integration run. */
import { bindSuite, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('contract/standby')
for (const topology of ['single', 'replicas', 'sentinel', 'cluster', 'secure'])
  suiteOfRelease(`stores/redis/${topology}/contract`, {
    declare: () => bindSuite('redis', 'contract', topology, 'integration'),
  })
suiteOfRelease('stores/redis/independent/red-lock-contract', {
  declare: () => bindSuite('redis', 'red-lock-contract', 'independent', 'integration'),
})
