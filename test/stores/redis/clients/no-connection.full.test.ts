import { describeNoConnection } from './no-connection.suite.js'

describeNoConnection(['ioredis5', 'redis', 'redis5', '@valkey/valkey-glide'])
