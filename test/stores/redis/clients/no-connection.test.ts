import { describeNoConnection } from './no-connection.suite.js'

describeNoConnection(['ioredis'])
