/** Runs the contracts of e1316e93 on Redis: each object once, with the client and topology of its quick run. */
import { bindSuite, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('e1316e93', 'contract/standby')
for (const topology of ['single', 'replicas', 'sentinel', 'cluster', 'secure'])
  suiteOfRelease('e1316e93', `stores/redis/${topology}/contract`, () =>
    bindSuite('redis', 'contract', topology, 'quick'),
  )
suiteOfRelease('e1316e93', 'stores/redis/independent/red-lock-contract', () =>
  bindSuite('redis', 'red-lock-contract', 'independent', 'quick'),
)
