/** Which files of the package a program reads, and when: a deploy may replace them while the program runs. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startRedis } from '../support/server.js'
import { Packed, root, type Project } from './consumer.js'

const GLIDE = '@valkey/valkey-glide'
const CLIENTS = { ioredis: 'ioredis', redis: 'redis', [GLIDE]: GLIDE }
const ON_IOREDIS = `new Holdfast(new (require('ioredis').Redis)(url))`

let packed: Packed
let server: Awaited<ReturnType<typeof startRedis>>
let projects = 0

beforeAll(async () => {
  packed = new Packed()
  server = await startRedis()
}, 180_000)
afterAll(async () => {
  packed[Symbol.dispose]()
  await server[Symbol.asyncDispose]()
})

/** A project of its own, whose program prints what `body` returns. `parts()` lists the parts that have been read. */
function projectWith(body: string): Project {
  projects += 1
  const project = packed.project(`parts-${projects}`, CLIENTS)
  const text = `const fs = require('node:fs')
    const { Holdfast, HoldfastError, RedisGuard } = require('holdfast')
    const [url, dist] = ['${server.url}', 'node_modules/holdfast/dist']
    const parts = () => Object.keys(require.cache).filter((file) => file.includes(dist))
      .map((file) => require('node:path').basename(file, '.cjs')).filter((part) => part !== 'index')
    async function main() { ${body} }
    main().then((result) => process.stdout.write(JSON.stringify(result), () => process.exit()))`
  project.write('app.cjs', text)
  return project
}

function resultOf(project: Project, file = 'app.cjs'): unknown {
  const { status, stdout, stderr } = project.node(file)
  expect(status, stderr).toBe(0)
  return JSON.parse(stdout)
}

/** Takes every kind of object, then waits for a lock, renews it and loses it. */
const LOCKING = `
  const name = (kind) => kind + process.pid
  const { read, write } = holdfast.readWriteLock(name('rw'))
  const locks = ['lock', 'fairLock', 'fencedLock', 'spinLock', 'mutex'].map((kind) => holdfast[kind](name(kind)))
  const groups = [holdfast.multiLock(locks), holdfast.redLock(name('red'), [holdfast])]
  const semaphores = ['semaphore', 'permitSemaphore'].map((kind) => holdfast[kind](name(kind), { permits: 1 }))
  for (const one of [...locks, read, write, ...groups, ...semaphores]) await one.using(() => undefined)
  await holdfast.countDownLatch(name('latch')).wait()
  const lease = await locks[0].acquire({ leaseTime: 60_000 })
  const next = locks[0].acquire()
  await lease.extend(60_000)
  await locks[0].forceRelease()
  await lease.extend(60_000).catch(() => undefined)
  await (await next).release()
  const lost = lease.signal.aborted
  await holdfast.close()`

describe('the parts of the package', () => {
  it('are not read by the import, but for the main one', () => {
    expect(resultOf(projectWith('return parts()'))).toEqual(['holdfast'])
  })

  it.for([
    { on: 'ioredis', making: ON_IOREDIS, parts: ['redis', 'ioredis'] },
    {
      on: 'node-redis',
      making: `new Holdfast(await require('redis').createClient({ url }).connect())`,
      parts: ['redis', 'node-redis'],
    },
    {
      on: 'valkey-glide',
      making: `new Holdfast(await require('${GLIDE}').GlideClient.createClient({
        addresses: [{ host: '127.0.0.1', port: Number(new URL(url).port) }] }))`,
      parts: ['redis', 'connect', 'glide'],
    },
    {
      on: 'a subscriber of another library',
      making: `new Holdfast(new (require('ioredis').Redis)(url), {
        subscriber: await require('redis').createClient({ url }).connect() })`,
      parts: ['redis', 'ioredis', 'node-redis'],
    },
    { on: 'an address', making: 'await Holdfast.connect(url)', parts: ['redis', 'connect', 'ioredis'] },
    { on: 'memory', making: `await Holdfast.connect('memory:')`, parts: ['memory'] },
  ])('that locks need are read when the Holdfast is made, and no others: $on', ({ making, parts }) => {
    const project = projectWith(`const holdfast = ${making}
      fs.rmSync(dist, { recursive: true })
      ${LOCKING}
      return { lost, parts: parts() }`)
    expect(resultOf(project)).toEqual({ lost: true, parts: ['holdfast', ...parts] })
  })

  it('that a guard needs are read when it is made', () => {
    const project = projectWith(`const guard = new RedisGuard(new (require('ioredis').Redis)(url))
      fs.rmSync(dist, { recursive: true })
      await guard.value('guarded').write(1, 'written')
      return parts()`)
    expect(resultOf(project)).toEqual(['holdfast', 'redis', 'ioredis'])
  })

  it('for the doctor and for watching are read when they are asked for', () => {
    const project = projectWith(`const holdfast = ${ON_IOREDIS}
      const before = parts().length
      await holdfast.doctor()
      holdfast.watch('data')
      await holdfast.close()
      return parts().slice(before)`)
    expect(resultOf(project)).toEqual(['doctor', 'doctor-redis', 'watch'])
  })

  it('belong to the imported library after a test runner has emptied its cache of modules', () => {
    const project = projectWith(`for (const file of Object.keys(require.cache)) delete require.cache[file]
      const client = new (require('ioredis').Redis)(url)
      await client.rpush('list', 'item')
      const error = await new Holdfast(client).lock('list').acquire().catch((error) => error)
      return [error.name, error instanceof HoldfastError, parts()]`)
    expect(resultOf(project)).toEqual(['WrongTypeError', true, ['redis', 'ioredis']])
  })

  it('of two versions are never mixed', () => {
    const project = projectWith(`const file = dist + '/memory.cjs'
      fs.writeFileSync(file, fs.readFileSync(file, 'utf8').replace('digest="', 'digest="other'))
      return Holdfast.connect('memory:').catch(String)`)
    expect(resultOf(project)).toMatch(/was replaced .*memory\.cjs is of another version/)
  })

  it('are taken along by a bundler', async () => {
    const project = projectWith(`fs.rmSync(dist, { recursive: true })
      const holdfast = await Holdfast.connect(url)
      await holdfast.doctor()
      ${LOCKING}
      return lost`)
    await build({
      entryPoints: [join(project.folder, 'app.cjs')],
      outfile: join(project.folder, 'bundle.cjs'),
      bundle: true,
      minify: true,
      platform: 'node',
      external: Object.keys(CLIENTS),
    })
    expect(resultOf(project, 'bundle.cjs')).toBe(true)
  })

  it('keep the names of functions in stack traces, and find the line of the caller', () => {
    const project = projectWith(`const holdfast = ${ON_IOREDIS}
      const held = await holdfast.lock('traced').using(() => JSON.stringify(holdfast.held()))
      try { holdfast.lock('') } catch (error) { return [held, error.stack] }`)
    expect(resultOf(project)).toEqual([
      expect.stringMatching(/main \(.*app\.cjs:/),
      expect.stringMatching(/at checkName .*#nameOf .*Holdfast\.lock /s),
    ])
  })

  it('are ASCII, in lines that an uncaught error can print', () => {
    const files = readdirSync(join(root, 'dist')).filter((file) => file.endsWith('.cjs'))
    const lines = files.flatMap((file) => readFileSync(join(root, 'dist', file), 'utf8').split('\n'))
    expect(lines.filter((line) => line.length > 600 || /[^\t -~]/.test(line))).toHaveLength(0)
  })
})
