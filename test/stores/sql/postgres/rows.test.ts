import { rowFaults } from '../../../faults/databases/rows.suite.js'
import { POSTGRES } from '../../../faults/databases/scene.js'

rowFaults(POSTGRES)
