import { POSTGRES } from '../../../faults/databases/scene.js'
import { settingFaults } from '../../../faults/databases/settings.suite.js'

settingFaults(POSTGRES)
