import { POSTGRES } from '../faults/databases/scene.js'
import { batchesOn } from '../sql/batches.suite.js'

batchesOn(POSTGRES)
