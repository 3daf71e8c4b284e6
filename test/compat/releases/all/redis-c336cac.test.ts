import { contractsOnRedis } from '../older-contracts.js'

contractsOnRedis('c336cac')
