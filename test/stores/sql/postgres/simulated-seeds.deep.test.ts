import { declareSeeds } from '../../../sim/search/seeds.suite.js'

declareSeeds('postgres', 'deep')
