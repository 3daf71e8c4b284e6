import { MARIADB } from '../../../faults/databases/fixture.ts'
import { patchesSuite } from '../patches.suite.ts'

patchesSuite(MARIADB)
