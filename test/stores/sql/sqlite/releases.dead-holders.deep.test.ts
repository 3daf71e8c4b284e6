import { describe } from 'vitest'
import { releasesSince } from '../../../../tools/test/release.mjs'
import { deadHoldersSuite } from './dead-holders-of-release.suite.ts'

describe.for(releasesSince('e1316e93').slice(0, -1))('a process of %s', (writer) =>
  deadHoldersSuite({ writer }),
)
