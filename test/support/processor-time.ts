/** Records the processor time of each test file, with the servers and programs that it has started and stopped. */
import { afterAll } from 'vitest'
import { processorSeconds } from '../../tools/test/processor-time.mjs'

declare module 'vitest' {
  interface TaskMeta {
    processorSeconds?: number
  }
}

const secondsBefore = processorSeconds()

// Vitest requires a destructuring pattern as the first parameter.
afterAll(({}, file) => {
  file.meta.processorSeconds = processorSeconds() - secondsBefore
})
