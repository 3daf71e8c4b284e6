import { describeUnreachable, OTHERS } from './unreachable.suite.js'

describeUnreachable(OTHERS)
