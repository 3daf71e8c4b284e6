/** The child process of first-connection.suite.ts. It must exit by itself, long before its attempts would end. */
import { connect, createHoldfast, isHoldfastError } from '../../src/index.ts'

const [reachable = '', ...unreachable] = process.argv.slice(2)
createHoldfast(reachable).lock('unused')
const report = (error: unknown) => console.log(isHoldfastError(error) && error.code)
for (const url of unreachable) {
  await connect(url, { commandTimeout: 300, unavailableAfter: 600 }).catch(report)
  await using holdfast = createHoldfast(url, { commandTimeout: 300, unavailableAfter: 600_000 })
  await holdfast.jobs().catch(report)
}
