import { exclusionFaults } from '../../../faults/databases/exclusion.suite.js'
import { MARIADB } from '../../../faults/databases/scene.js'

exclusionFaults(MARIADB)
