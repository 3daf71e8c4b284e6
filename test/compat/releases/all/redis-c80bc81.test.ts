import { contractsOnRedis } from '../older-contracts.js'

contractsOnRedis('c80bc81')
