import { exclusionFaults } from '../../../faults/databases/exclusion.suite.js'
import { POSTGRES } from '../../../faults/databases/scene.js'

exclusionFaults(POSTGRES)
