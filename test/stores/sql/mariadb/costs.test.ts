import { MARIADB } from '../../../faults/databases/scene.js'
import { costsOn } from '../costs.suite.js'

costsOn(MARIADB, { together: 8 })
