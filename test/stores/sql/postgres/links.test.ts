import { linkFaults } from '../../../faults/databases/links.suite.js'
import { POSTGRES } from '../../../faults/databases/scene.js'

linkFaults(POSTGRES)
