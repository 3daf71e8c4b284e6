import { MYSQL } from '../../../faults/databases/scene.js'
import { batchesOn } from '../batches.suite.js'

batchesOn(MYSQL)
