import { movingSlot } from './moving-slot.suite.js'

movingSlot(['ioredis 6'])
