import { linkFaults } from '../../../faults/databases/links.suite.js'
import { MYSQL } from '../../../faults/databases/scene.js'

linkFaults(MYSQL)
