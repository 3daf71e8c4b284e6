import { startForSuite } from '../../contract/servers.ts'
import { answersSuite } from '../../faults/answers.ts'
import { startRedis } from '../../support/server.ts'

answersSuite(startForSuite(startRedis))
