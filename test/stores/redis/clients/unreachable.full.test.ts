import { describeUnreachable, OTHER_CLIENTS } from './unreachable.suite.js'

describeUnreachable(OTHER_CLIENTS)
