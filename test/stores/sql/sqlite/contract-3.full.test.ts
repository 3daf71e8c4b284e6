import { declareContractShard } from './contracts.js'

declareContractShard(3)
