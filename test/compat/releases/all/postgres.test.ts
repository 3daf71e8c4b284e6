import { bindSuite, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('stores/sql/postgres/contract', {
  declare: () => bindSuite('sql', 'contract', 'postgres', 'full'),
})
