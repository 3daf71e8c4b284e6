import { latencyEnvironmentsOnFile } from '../../../contract/latency-environment.ts'
import { simulateLockFiles } from '../../../contract/servers.ts'
import { starvationSuite } from '../../../contract/starvation.suite.ts'
import { lockFileForTest } from './lock-file.ts'

simulateLockFiles()
starvationSuite({ open: latencyEnvironmentsOnFile(lockFileForTest) })
