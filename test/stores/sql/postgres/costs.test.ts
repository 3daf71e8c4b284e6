import { POSTGRES } from '../../../faults/databases/scene.js'
import { costsOn } from '../costs.suite.js'

// Each transaction bounds the time for which it may stand still.
costsOn(POSTGRES, { together: 10 })
