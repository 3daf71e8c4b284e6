/** Runs the contracts of the older releases on PostgreSQL. */
import { contractsOnPostgres } from '../older-contracts.js'
import { suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('c336cac', 'postgres/sql-guard')
for (const commit of ['c80bc81', '6cf754c3']) contractsOnPostgres(commit)
