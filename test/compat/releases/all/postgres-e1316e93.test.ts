import { bindSuite, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('e1316e93', 'stores/sql/postgres/contract', () => bindSuite('sql', 'contract', 'postgres'))
