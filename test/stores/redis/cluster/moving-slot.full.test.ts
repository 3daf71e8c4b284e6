import { CLUSTER_CLIENTS } from './clients.js'
import { movingSlot } from './moving-slot.suite.js'

movingSlot(Object.keys(CLUSTER_CLIENTS).filter((client) => client !== 'ioredis 6'))
