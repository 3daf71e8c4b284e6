import { MARIADB } from '../../../faults/databases/scene.js'
import { batchesOn } from '../batches.suite.js'

batchesOn(MARIADB)
