import { MYSQL } from '../../../faults/databases/fixture.ts'
import { patchesSuite } from '../patches.suite.ts'

patchesSuite(MYSQL)
