import { startForSuite } from '../../contract/servers.js'
import { answersSuite } from '../../faults/answers.js'
import { startRedis } from '../../support/server.js'

answersSuite(startForSuite(startRedis))
