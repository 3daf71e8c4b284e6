import { suiteOfRelease } from '../suites-of-release.js'

for (const shard of [1, 2, 3]) suiteOfRelease(`stores/sql/sqlite/contract-${shard}.full`)
