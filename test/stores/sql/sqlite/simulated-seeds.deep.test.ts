import { declareSeeds } from '../../../sim/search/seeds.suite.js'

declareSeeds('sqlite', 'deep')
