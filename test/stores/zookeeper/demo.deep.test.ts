import { expect, it } from 'vitest'
import { runDemo } from '../../e2e/demo/run-demo.ts'
import { expectCounts, expectTurns, SHORT } from '../../e2e/demo/assertions.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'

it('the demo runs both of its scenarios on a ZooKeeper given by --url', { timeout: 60_000 }, async () => {
  await using server = await startZookeeper()
  const { code, stdout, stderr } = await runDemo([...SHORT, '--increments', '25', '--url', server.url])
  expect(stderr).toBe('')
  expect(code).toBe(0)
  expectTurns(stdout)
  expectCounts(stdout, 100)
  expect(stdout).toMatch(/^Holdfast on zookeeper:\/\/127\.0\.0\.1:\d+\S*, prefix holdfast_demo_\w+:\n/)
})
