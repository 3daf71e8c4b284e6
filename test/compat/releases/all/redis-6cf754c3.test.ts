import { contractsOnRedis } from '../older-contracts.js'

contractsOnRedis('6cf754c3')
