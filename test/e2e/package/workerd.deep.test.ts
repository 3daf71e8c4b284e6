/** Runs a smoke test of the packed package on workerd, the runtime of Cloudflare Workers. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { expect, test } from 'vitest'
import { ensureRuntime } from '../../../tools/servers/runtimes.mjs'
import { startRedis } from '../../support/server.ts'
import { PackedPackage } from './consumer.ts'

/** `workerd test` calls the handler `test`, and fails if it throws. */
const WORKER = `
import { connect } from 'holdfast'

export default {
  async test(_controller, { REDIS_URL }) {
    const holdfast = await connect(REDIS_URL)
    const { read, write } = holdfast.readWriteLock('report')
    const leases = [await holdfast.lock('job').acquire(), await read.acquire()]
    const rivals = [await holdfast.lock('job').tryAcquire(), await write.tryAcquire()]
    const held = leases.map((lease) => lease.held)
    await leases[1].release()
    await holdfast.close({ drain: 0 })
    console.log(JSON.stringify({ held, rivals }))
  },
}`

/** The Worker can reach only this machine. */
const configFor = (redisUrl: string, date: string): string => `
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (services = [
  (name = "smoke", worker = (
    modules = [(name = "bundle.mjs", esModule = embed "bundle.mjs")],
    compatibilityDate = "${date}",
    compatibilityFlags = ["nodejs_compat"],
    bindings = [(name = "REDIS_URL", text = "${redisUrl}")],
  )),
  (name = "internet", network = (allow = ["local"])),
]);`

/** With the older date, `setTimeout` returns a number. */
const DATES = ['2025-09-15', '2026-04-01']

test.for(DATES)('a Worker dated %s takes locks on Redis, and close() releases them', async (date) => {
  const executable = await ensureRuntime('workerd')
  await using server = await startRedis()
  using packed = new PackedPackage()
  const project = packed.project('workerd')
  project.write('worker.mjs', WORKER)
  project.write('config.capnp', configFor(server.url, date))
  await build({
    absWorkingDir: project.folder,
    entryPoints: ['worker.mjs'],
    outfile: 'bundle.mjs',
    bundle: true,
    format: 'esm',
    platform: 'node',
    // Otherwise a dependency of ioredis requires node:tty, which the older date lacks.
    mainFields: ['browser', 'main'],
    // ioredis is CommonJS, and requires Node's modules.
    banner: { js: "const require = process.getBuiltinModule('node:module').createRequire('/')" },
  })
  const { stdout } = await promisify(execFile)(executable, ['test', 'config.capnp'], {
    cwd: project.folder,
    timeout: 120_000,
  })
  expect(JSON.parse(stdout)).toEqual({ held: [true, true], rivals: [null, null] })
  expect(await server.send('EXISTS', 'job', 'report')).toBe(0)
})
