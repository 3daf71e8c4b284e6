import { POSTGRES } from '../../../faults/databases/scene.js'
import { serverFaults } from '../../../faults/databases/server.suite.js'

serverFaults(POSTGRES)
