import { declareContractShard } from './contracts.ts'

declareContractShard(1)
