/**
 * Runs the release's contract suites against the current sources, with ioredis and real servers. Also runs its SQL
 * guard tests if PostgreSQL is available.
 */
import { findPostgres } from '../../../tools/servers/postgres.mjs'
import { countOperationsAfterSubscriptions } from './settled-counts.js'
import { suiteOfRelease } from './suites-of-release.js'

countOperationsAfterSubscriptions()
suiteOfRelease('contract/ioredis6')
if (findPostgres() !== undefined) suiteOfRelease('postgres/sql-guard')
