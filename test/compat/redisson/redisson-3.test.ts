import { REDISSON_VERSIONS } from '../../../tools/servers/redisson-peer.mjs'
import { interopWith } from './suites.ts'

interopWith(REDISSON_VERSIONS[1])
