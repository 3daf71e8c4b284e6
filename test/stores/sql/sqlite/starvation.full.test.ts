import { latencyEnvironmentsOnFile } from '../../../contract/latency-environment.js'
import { starvationSuite } from '../../../contract/starvation.suite.js'
import { TempLockFile } from './lock-file.js'

starvationSuite({ open: latencyEnvironmentsOnFile(new TempLockFile()) })
