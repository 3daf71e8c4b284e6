import { exclusionFaults } from '../../../faults/databases/exclusion.suite.js'
import { MYSQL } from '../../../faults/databases/scene.js'

exclusionFaults(MYSQL)
