import { rowFaults } from '../../../faults/databases/rows.suite.js'
import { MARIADB } from '../../../faults/databases/scene.js'

rowFaults(MARIADB)
