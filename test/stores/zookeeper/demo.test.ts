import { expect, it } from 'vitest'
import { runDemo } from '../../e2e/demo/run-demo.js'
import { expectCounts, expectTurns, SHORT } from '../../e2e/demo/shown.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

it('the demo shows turns and counts on the user’s ZooKeeper', { timeout: 60_000 }, async () => {
  await using server = await startZookeeper()
  const { code, stdout, stderr } = await runDemo([...SHORT, '--increments', '25', '--url', server.url])
  expect(stderr).toBe('')
  expect(code).toBe(0)
  expectTurns(stdout)
  expectCounts(stdout, 100)
  expect(stdout).toMatch(
    / on your ZooKeeper at zookeeper:\/\/127\.0\.0\.1:\d+, nodes below holdfast-demo-\w+\n/,
  )
})
