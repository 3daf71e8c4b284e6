import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { startRedis } from '../support/server.js'
import { TS_LOADER } from '../support/ts-loader.js'

const LOG_FLAGS = ['--log-deopt', '--logfile=-', '--no-logfile-per-isolate']
/** With these, the machine's load decides neither what is compiled nor when memory is reduced. */
const STEADY_FLAGS = ['--no-concurrent-recompilation', '--no-memory-reducer']

test("specimens keep the optimised code across an idle collection, and no caller's data", async () => {
  await using server = await startRedis()
  const program = join(import.meta.dirname, 'idle-collection.program.ts')
  const args = [...LOG_FLAGS, ...STEADY_FLAGS, '--import', TS_LOADER, program, server.url]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { maxBuffer: Infinity })
  expect(JSON.parse(stderr)).toMatchObject({ requests: 0, held: 0, waiting: 0, pending: 0 })
  const places = new Set(stdout.match(/(?<=,<)[^>\n]*(?=>,.*weak objects)/g))
  const discarded = [...places].filter((place) => !/^node:|ioredis/.test(place))
  expect(discarded.length, discarded.join('\n')).toBeLessThan(20)
}, 120_000)
