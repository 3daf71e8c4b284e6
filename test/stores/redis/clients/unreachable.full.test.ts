import { describeUnreachable, OTHER_CLIENTS } from './unreachable.suite.ts'

describeUnreachable(OTHER_CLIENTS)
