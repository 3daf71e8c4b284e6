/** A child process of first-connection.suite.ts. The end of its input says that the server has gone. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { createHoldfast, isHoldfastError } from '../../src/index.ts'

await using holdfast = createHoldfast(String(process.argv[2]), {
  commandTimeout: 500,
  unavailableAfter: 500,
  identity: false,
})
await holdfast.lock('reached').using({ waitTime: 600_000 }, () => undefined)
console.log('connected')
await text(process.stdin)

/** The first stands for all commands. The others use the engine directly, so no command's timer covers them. */
const calls = {
  isLocked: () => holdfast.lock('lost').isLocked(),
  locks: () => holdfast.locks().next(),
  jobs: () => holdfast.jobs(),
  lockTable: () => holdfast.lockTable(),
  doctor: () => holdfast.doctor(),
}
for (const [name, call] of Object.entries(calls)) {
  console.error(`awaiting ${name}()`)
  await call().catch((error: unknown) => assert(isHoldfastError(error), String(error)))
}
console.log('ended')
