import { declareSeeds } from '../../../sim/search/seeds.suite.ts'

declareSeeds('sqlite', 'full')
