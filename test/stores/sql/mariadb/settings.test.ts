import { MARIADB } from '../../../faults/databases/scene.js'
import { settingFaults } from '../../../faults/databases/settings.suite.js'

settingFaults(MARIADB)
