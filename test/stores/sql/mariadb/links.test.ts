import { linkFaults } from '../../../faults/databases/links.suite.js'
import { MARIADB } from '../../../faults/databases/scene.js'

linkFaults(MARIADB)
