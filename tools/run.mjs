// Runs the demo, tests or benchmarks after installing missing packages and finding or downloading Redis. Uses
// only Node.js built-ins, so it runs in a fresh clone.
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { ensureDependencies, ensureExtras } from './dependencies.mjs'
import { ensureRedisServer } from './servers/redis-server.mjs'
import { canLoad } from './test/absences.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))

const commands = {
  demo: {
    run: ['demo/main.ts'],
    needsServer: (args) => !canRunWithoutLocalRedis(args),
    withoutServer: fallBackToServerlessDemo,
  },
  bench: { run: ['bench/run.ts'], needsServer: (args) => !asksForHelp(args), needsBuild: true },
  sizing: { run: ['bench/sizing.ts'], needsServer: () => true },
  safety: { run: ['safety/run.ts'], needsServer: (args) => !asksForHelp(args) },
  simulate: {
    run: ['test/sim/search/main.ts'],
    needsServer: (args) => !asksForHelp(args) && !args.includes('memory'),
  },
  mutate: { run: ['tools/mutate/main.mjs'], needsServer: (args) => !asksForHelp(args) },
  examples: { run: ['tools/test/examples.mjs'], needsServer: () => true, needsBuild: true },
  interop: { run: ['tools/test/test.mjs', '--interop'], needsServer: () => true, needsBuild: true },
  matrix: { run: ['tools/test/test.mjs', '--matrix'], needsServer: () => false },
  clients: { run: ['tools/test/clients.mjs'], needsServer: () => true },
  watch: { run: ['tools/test/watch.mjs'], needsServer: () => true, withoutServer: fallBackToServerlessTests },
  test: { run: ['tools/test/test.mjs'], needsServer: () => true, withoutServer: fallBackToServerlessTests },
}

function asksForHelp(args) {
  return args.some((arg) => ['--help', '-h', 'help'].includes(arg))
}

function canRunWithoutLocalRedis(args) {
  if (process.env.REDIS_URL) return true
  return asksForHelp(args) || args.some((arg) => /^--(memory|sqlite|url)(=|$)/.test(arg))
}

// The next two functions are fallbacks for when Redis is unavailable. Each returns the extra arguments that
// let its command run without Redis, or undefined if that is impossible.

function fallBackToServerlessDemo(args) {
  if (args.includes('story')) return undefined
  const hasSqlite = process.getBuiltinModule('node:sqlite') !== undefined || canLoad('libsql')
  console.error(`holdfast: running the demo ${hasSqlite ? 'on a SQLite file' : 'in memory'} instead`)
  return [hasSqlite ? '--sqlite' : '--memory']
}

function fallBackToServerlessTests(args) {
  if (args.some((arg) => ['--full', '--deep', '--coverage'].includes(arg))) return undefined
  console.error('holdfast: running only the tests that need no server')
  process.env.HOLDFAST_MISSING = 'redis-server'
  return []
}

/**
 * Finds or downloads Redis, and returns the extra arguments for the command. If Redis is unavailable, the
 * `withoutServer` fallback supplies them. Returns undefined if the command cannot run without Redis.
 */
async function provideServer({ withoutServer }, args) {
  try {
    process.env.HOLDFAST_REDIS_SERVER = await ensureRedisServer()
    return []
  } catch (error) {
    console.error(`holdfast: ${error.message}`)
    // If the user set HOLDFAST_REDIS_SERVER, fail instead of running without that server.
    return process.env.HOLDFAST_REDIS_SERVER ? undefined : withoutServer?.(args)
  }
}

/** Runs a TypeScript or JavaScript program of this repository, and resolves with its exit code. */
function runProgram(args) {
  const child = spawn(process.execPath, ['--import', 'tsx', ...args], { cwd: root, stdio: 'inherit' })
  // The terminal also sends these signals to the child. Ignore them here, and wait for the child to exit.
  for (const signal of ['SIGINT', 'SIGHUP']) process.on(signal, () => undefined)
  process.on('SIGTERM', () => child.kill('SIGTERM'))
  return new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve(code ?? (signal === 'SIGINT' ? 130 : 1)))
  })
}

async function main([name = '', ...args]) {
  const command = Object.hasOwn(commands, name) ? commands[name] : undefined
  if (command === undefined) {
    console.error(`usage: node tools/run.mjs ${Object.keys(commands).join(' | ')} [arguments]`)
    return 2
  }
  // The demo and the quick run are a newcomer's first commands, so they do without the packages of tools/extras.
  const isFirstRun = name === 'demo' || (['test', 'watch'].includes(name) && args.length === 0)
  const isInstalled = isFirstRun ? ensureDependencies() : ensureExtras()
  if (!isInstalled || (await runProgram(['tools/build/build-lua.mjs'])) !== 0) return 1
  const extraArgs = command.needsServer(args) ? await provideServer(command, args) : []
  if (extraArgs === undefined) return 1
  if (
    command.needsBuild &&
    !asksForHelp(args) &&
    (await runProgram(['tools/build/build.mjs', '--if-stale'])) !== 0
  )
    return 1
  return runProgram([...command.run, ...args, ...extraArgs])
}

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  console.error(`holdfast: ${error.message}`)
  process.exitCode = 1
}
