/** Runs the latest release's contracts on Redis: each object once, with the client and topology of its quick run. */
import { bindSuite, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('contract/standby')
for (const topology of ['single', 'replicas', 'sentinel', 'cluster', 'secure'])
  suiteOfRelease(`stores/redis/${topology}/contract`, {
    declare: () => bindSuite('redis', 'contract', topology, 'quick'),
  })
suiteOfRelease('stores/redis/independent/red-lock-contract', {
  declare: () => bindSuite('redis', 'red-lock-contract', 'independent', 'quick'),
})
