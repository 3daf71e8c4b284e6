/**
 * The contract suites of the release over a real client, on today's sources: each object on real servers of one deployment,
 * as the release's own plan has it. And its guard for SQL, where there is a PostgreSQL.
 */
import { findPostgres } from '../../../tools/servers/postgres.mjs'
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease('contract/ioredis6')
if (findPostgres() !== undefined) suiteOfRelease('postgres/sql-guard')
