import { POSTGRES } from '../../../faults/databases/scene.js'
import { batchesOn } from '../batches.suite.js'

batchesOn(POSTGRES)
