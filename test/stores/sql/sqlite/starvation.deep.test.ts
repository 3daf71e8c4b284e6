import { latencyEnvironmentsOnFile } from '../../../contract/latency-environment.js'
import { simulateLockFiles } from '../../../contract/servers.js'
import { starvationSuite } from '../../../contract/starvation.suite.js'
import { lockFileForTest } from './lock-file.js'

simulateLockFiles()
starvationSuite({ open: latencyEnvironmentsOnFile(lockFileForTest) })
