import { declareSeeds } from '../../../sim/search/seeds.suite.ts'

declareSeeds('postgres', 'full')
