import { innodbFaults } from '../../../faults/databases/innodb.suite.js'
import { MYSQL } from '../../../faults/databases/scene.js'

innodbFaults(MYSQL)
