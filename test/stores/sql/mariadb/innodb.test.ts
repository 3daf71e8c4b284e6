import { innodbFaults } from '../../../faults/databases/innodb.suite.js'
import { MARIADB } from '../../../faults/databases/scene.js'

innodbFaults(MARIADB)
