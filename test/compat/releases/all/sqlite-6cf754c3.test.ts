import { contractsOnSqlite } from '../older-contracts.js'

contractsOnSqlite('6cf754c3')
