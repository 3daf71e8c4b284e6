import { REDISSON_VERSIONS } from '../../../tools/servers/redisson-peer.mjs'
import { interopWith } from './suites.js'

interopWith(REDISSON_VERSIONS[2])
