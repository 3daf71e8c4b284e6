/**
 * Runs each recipe in several processes, kills a holder, and takes the lease from another.
 * The tests run side by side, because each waits idly for its page's lease to expire.
 */
import { fork, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { transformSync } from 'esbuild'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { connect, type Holdfast } from '../../../src/index.ts'
import { startPostgres } from '../../support/databases/postgres.ts'
import { readPage } from '../../support/manual.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { TS_LOADER } from '../../support/ts-loader.ts'
import { compileErrors } from './compiler.ts'
import { root } from './consumer.ts'
import { paste, replaceIn, serviceOf, startPasted } from './pasted-code.ts'

const RECIPES = ['migrations', 'webhooks', 'oauth-tokens', 'tenant-limits', 'singleton-worker', 'partitions']
const codeOf = (recipe: string): string => readPage(`docs/recipes/${recipe}.md`).block('export ')
const until = <T>(assertion: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(assertion, { timeout: 90_000, interval: 200 })

mkdirSync(join(root, '.cache'), { recursive: true })
// Inside the repository, `holdfast` resolves through the package's own `exports`.
const folder = mkdtempSync(join(root, '.cache', 'recipes-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

let redis: RedisServer
let operator: Holdfast
beforeAll(async () => {
  redis = await startRedis()
  operator = await connect(redis.url)
  return () => operator.close().finally(() => redis.stop())
})

let databaseUrl: string
beforeAll(async () => {
  const server = await startPostgres({ fast: true })
  databaseUrl = server.url
  return () => server.stop()
}, 180_000)

/** One process of recipes.program.ts. */
class Instance {
  readonly exitCode: Promise<number | null>
  readonly #child: ChildProcess
  readonly #lines: string[] = []
  #callCount = 0
  stderr = ''

  constructor(file: string, address: string) {
    const child = fork(new URL('recipes.program.ts', import.meta.url), [pathToFileURL(file).href, address], {
      cwd: folder,
      execArgv: ['--import', TS_LOADER],
      silent: true,
    })
    if (child.stdout !== null) createInterface(child.stdout).on('line', (line) => this.#lines.push(line))
    child.stderr?.on('data', (chunk: Buffer) => (this.stderr += String(chunk)))
    this.#child = child
    this.exitCode = once(child, 'close').then(() => child.exitCode)
  }

  /** Returns what the process has printed after each use of this word. */
  printed(word: string): string[] {
    return this.#lines
      .filter((line) => line.startsWith(`${word} `))
      .map((line) => line.slice(word.length + 1))
  }

  untilPrinted(word: string, count = 1): Promise<void> {
    return until(() =>
      expect(this.printed(word).length, [...this.#lines, this.stderr].join('\n')).toBeGreaterThanOrEqual(
        count,
      ),
    )
  }

  /** Calls an export of the recipe, and returns a function that awaits its result or the name of its error. */
  begin(name: string, ...args: unknown[]): () => Promise<string | undefined> {
    const id = ++this.#callCount
    this.#child.send([name, id, ...args])
    return () => this.untilPrinted(`result-${id}`).then(() => this.printed(`result-${id}`)[0])
  }

  call(name: string, ...args: unknown[]): Promise<string | undefined> {
    return this.begin(name, ...args)()
  }

  finishWork(): void {
    this.#child.send(['finish'])
  }

  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.#child.kill(signal)
    return this.exitCode
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }
}

/** Returns a function that starts one more process of the recipe. */
function deploy(recipe: string, address = redis.url, source = codeOf(recipe)): () => Promise<Instance> {
  const file = join(folder, `${recipe}.mjs`)
  const code = source.replace(/\w+:\/\/localhost[^']*/, address)
  writeFileSync(file, transformSync(code, { loader: 'ts' }).code)
  return async () => {
    const instance = new Instance(file, address)
    await instance.untilPrinted('process')
    return instance
  }
}

/** Returns the service of docs/shutdown.md with a recipe as its only part. */
const serviceWith = (recipe: string, part: string): string => paste(codeOf(recipe), serviceOf(part))

const begunBy = (...instances: Instance[]): string[] => instances.flatMap((each) => each.printed('begin'))

/** Waits until exactly one of two processes has begun work, and returns that one first. */
async function holderFirst(a: Instance, b: Instance): Promise<[Instance, Instance]> {
  await until(() => expect(begunBy(a, b)).toHaveLength(1))
  return begunBy(a).length === 1 ? [a, b] : [b, a]
}

test('each recipe compiles by itself in strict TypeScript', () => {
  for (const recipe of RECIPES) writeFileSync(join(folder, `${recipe}.ts`), codeOf(recipe))
  const files = RECIPES.map((recipe) => `${recipe}.ts`)
  expect(compileErrors(folder, files, { module: 'nodenext', moduleResolution: 'nodenext' })).toEqual([])
})

test('two webhook events fulfil their order once if the lock is named after the order', async () => {
  // The page asks for these two changes.
  const source = replaceIn(codeOf('webhooks'), [
    ['lock:webhook:${eventId}', 'lock:webhook:order'],
    ['await fulfil(eventId', "await fulfilOrder('order'"],
  ])
  const start = deploy('order-webhooks', redis.url, source)
  await using a = await start()
  await using b = await start()
  const first = a.begin('handleWebhook', 'checkout-completed')
  await a.untilPrinted('begin')
  const second = b.begin('handleWebhook', 'invoice-paid')
  await until(() => expect([...begunBy(b), ...b.printed('result-1')]).not.toEqual([]))
  expect(begunBy(a, b)).toEqual(['order'])
  expect(await second()).toBe('503')

  a.finishWork()
  expect(await first()).toBe('200')
  expect(await b.call('handleWebhook', 'invoice-paid')).toBe('200')
  expect(begunBy(a, b)).toEqual(['order'])
})

test('a standby and a leader both exit cleanly on SIGTERM', async () => {
  // The leader's work lasts until SIGTERM, and then sends a duplicate, as wrappers may.
  const work = `async function scheduleNext() {
    console.log('leads')
    await once(process, 'SIGTERM')
    process.kill(process.pid, 'SIGTERM')
  }`
  const part = readPage('docs/objects/leaders.md').block('function runLeader')
  const source = replaceIn(paste(work, part, serviceOf('runLeader')), [['redis://localhost:6379', redis.url]])
  const leader = startPasted(source)
  await leader.untilPrinted('leads')
  const standby = startPasted(source)
  await until(async () => expect(String(await redis.send('PUBSUB', 'CHANNELS'))).toContain('scheduler'))
  expect(await standby.terminate()).toEqual({ code: 0, stdout: '', stderr: '' })
  expect(await leader.terminate()).toMatchObject({ code: 0, stderr: '' })
  expect(await redis.send('EXISTS', 'scheduler')).toBe(0)
})

describe.concurrent('through a crash and a lost lease', () => {
  test('replicas migrate in turn, and none starts before the migration has finished', async () => {
    const script = paste(codeOf('migrations'), readPage('docs/recipes/migrations.md').block('connect('))
    const start = deploy('migrations', databaseUrl, script)
    await using killed = await start()
    await killed.untilPrinted('begin')
    await using a = await start()
    await using b = await start()
    await killed.kill()
    const [loser, last] = await holderFirst(a, b)

    await using holdfast = await connect(databaseUrl, { table: 'locks.holdfast_locks' })
    await holdfast.lock('lock:migrate').forceRelease()
    await last.untilPrinted('begin')
    await using late = await start()
    expect(await loser.exitCode).toBe(1)
    for (const each of [loser, last, late]) expect(each.printed('process')).toEqual(['started'])
    last.finishWork()
    for (const each of [last, late]) await each.untilPrinted('process', 2)
    expect(begunBy(late)).toEqual([])
  })

  test('a webhook is acknowledged only when it is handled, and is not handled again', async () => {
    const start = deploy('webhooks')
    await using killed = await start()
    await using survivor = await start()
    const lock = operator.lock('lock:webhook:event')
    killed.begin('handleWebhook', 'event')
    await killed.untilPrinted('begin')
    expect(await survivor.call('handleWebhook', 'event')).toBe('503')
    await killed.kill()
    await until(async () => expect(await lock.isLocked()).toBe(false))

    const lost = survivor.begin('handleWebhook', 'event')
    await survivor.untilPrinted('begin')
    await lock.forceRelease()
    expect(await lost()).toBe('503')

    const retry = survivor.begin('handleWebhook', 'event')
    await survivor.untilPrinted('begin', 2)
    survivor.finishWork()
    expect(await retry()).toBe('200')
    expect(await survivor.call('handleWebhook', 'event')).toBe('200')
    expect(begunBy(survivor)).toHaveLength(2)
  })

  test('waiters share one new OAuth token, which only its own 401 replaces', async () => {
    writeFileSync(join(folder, 'tokens'), JSON.stringify({ access: 'access-1', refresh: '1', expiresAt: 0 }))
    const start = deploy('oauth-tokens')
    await using killed = await start()
    await using a = await start()
    await using b = await start()
    killed.begin('getAccessToken', 7)
    await killed.untilPrinted('begin')
    const waiters = [a, a, b, b].map((each) => each.begin('getAccessToken', 7))
    await killed.kill()
    const [holder, other] = await holderFirst(a, b)
    holder.finishWork()
    for (const result of waiters) expect(await result()).toBe('access-2')
    expect(await other.call('getAccessToken', 7, 'access-1')).toBe('access-2')

    const lost = other.begin('getAccessToken', 7, 'access-2')
    await other.untilPrinted('begin')
    await operator.lock('lock:oauth:7').forceRelease()
    other.finishWork()
    expect(await lost()).toBe('LeaseLostError')
    expect(await other.call('getAccessToken', 7, 'access-2')).toBe('access-3')
    expect(begunBy(holder, other)).toEqual(['1', '2'])
  })

  test('a tenant has five permits, whatever other tenants use', async () => {
    const start = deploy('tenant-limits')
    await using killed = await start()
    await using survivor = await start()
    for (let i = 0; i < 5; i++) killed.begin('handleExport', 1)
    await killed.untilPrinted('begin', 5)
    expect(await survivor.call('handleExport', 1)).toBe('429')
    const lost = survivor.begin('handleExport', 2)
    await survivor.untilPrinted('begin')
    await killed.kill()
    await redis.send('DEL', '{lock:exports:2}:timeout')
    expect(await lost()).toBe('AbortError')

    await until(async () => expect(await operator.permitSemaphore('lock:exports:1').available()).toBe(5))
    const results = Array.from({ length: 5 }, () => survivor.begin('handleExport', 1))
    await survivor.untilPrinted('begin', 6)
    expect(await survivor.call('handleExport', 1)).toBe('429')
    survivor.finishWork()
    for (const result of results) expect(await result()).toBe('200')
    expect(await redis.send('EXISTS', 'lock:exports:1')).toBe(1)
    await survivor.call('onTenantRemoved', 1)
    expect(await redis.send('EXISTS', 'lock:exports:1')).toBe(0)
  })

  test('one instance runs the worker, and exits if it cannot stop it', async () => {
    const start = deploy('singleton-worker', redis.url, serviceWith('singleton-worker', 'runSingleton'))
    await using killed = await start()
    await killed.untilPrinted('begin')
    await using a = await start()
    await using b = await start()
    await killed.kill()
    const [first, second] = await holderFirst(a, b)

    await operator.fencedLock('lock:worker').forceRelease()
    await first.untilPrinted('end')
    await second.untilPrinted('begin')
    expect(await second.kill('SIGTERM')).toBe(0)
    expect(second.printed('end')).toEqual(['worker'])
    await first.untilPrinted('begin', 2)

    writeFileSync(join(folder, 'stop-fails'), '')
    await operator.fencedLock('lock:worker').forceRelease()
    expect(await first.exitCode).toBe(1)
  })

  test('each partition has one worker, and no worker has more than six', async () => {
    const all = Array.from({ length: 16 }, (_, i) => String(i)).sort()
    const start = deploy('partitions', redis.url, serviceWith('partitions', 'runPartitions'))
    await using killed = await start()
    await killed.untilPrinted('begin', 6)
    await using a = await start()
    await using b = await start()
    await using c = await start()
    await until(() => expect(begunBy(killed, a, b, c).sort()).toEqual(all))
    await killed.kill()
    await until(() => expect(begunBy(a, b, c).sort()).toEqual(all))
    for (const each of [killed, a, b, c]) expect(begunBy(each).length).toBeLessThanOrEqual(6)

    const [lost = ''] = begunBy(a)
    await operator.lock(`lock:partition:${lost}`).forceRelease()
    await until(() => expect(a.printed('end')).toEqual([lost]))
    await until(() => expect(begunBy(a, b, c).sort()).toEqual([...all, lost].sort()))
  })
})
