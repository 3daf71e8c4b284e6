/**
 * What the documents show as a whole program can be copied as it stands, into a crontab, too: it ends by itself, also
 * when the work throws, and closes what it has opened.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { EXAMPLES, runExample } from '../../../tools/test/examples.mjs'
import { eventually } from '../../support/eventually.js'
import { startRedis } from '../../support/server.js'
import { root } from './consumer.js'

interface Program {
  readonly title: string
  readonly text: string
  readonly extension: string
}

const pages = ['README.md', ...readdirSync(join(root, 'docs')).map((name) => `docs/${name}`)]
const codeBlocks = pages.filter((page) => page.endsWith('.md')).flatMap(codeBlocksOf)
const examples = EXAMPLES.map((file) => ({
  title: `examples/${file}`,
  text: readFileSync(join(root, 'examples', file), 'utf8'),
}))

/** The work that programs in the documents leave to their reader. */
const WORK = /\b(chargeCustomer|sendReport)\b/

function codeBlocksOf(page: string): readonly Program[] {
  const blocks = readFileSync(join(root, page), 'utf8').matchAll(/^```(ts|js)\n(.*?)^```$/gms)
  return [...blocks].map(([, language, text = ''], i) => ({
    title: `${page}, code ${i + 1}`,
    text,
    extension: language === 'ts' ? 'ts' : text.includes('require(') ? 'cjs' : 'mjs',
  }))
}

function isCompleteProgram({ text }: Program): boolean {
  return /^import .* from 'holdfast'|^const .* = require\('holdfast'\)/m.test(text)
}

/** A leader runs until it gets a signal, and has a test of its own. */
function campaigns({ text }: Program): boolean {
  return text.includes('.leader(')
}

function opens({ text }: Pick<Program, 'text'>): boolean {
  return /new Redis\(|Holdfast\.connect\(/.test(text)
}

/** The program with the test's server in the place of the reader's, and with work that ends well or not. */
function adaptForTest({ text }: Program, works: boolean): string {
  const here = text
    .replaceAll(/'redis:\/\/[^']*'/g, 'process.env.REDIS_URL')
    .replaceAll('createClient()', 'createClient({ url: process.env.REDIS_URL })')
  const [, name] = WORK.exec(text) ?? []
  const ending = works ? '' : `throw new Error('the work failed')`
  return name === undefined ? here : `globalThis.${name} = async () => { ${ending} }\n${here}`
}

mkdirSync(join(root, '.cache'), { recursive: true })
// Inside the package, where `holdfast` is found by its name.
const folder = mkdtempSync(join(root, '.cache', 'documents-'))
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})

async function run(program: Program, works: boolean): Promise<Awaited<ReturnType<typeof runExample>>> {
  const file = `${program.title.replaceAll(/\W+/g, '-')}-${works ? 'works' : 'throws'}.${program.extension}`
  writeFileSync(join(folder, file), adaptForTest(program, works))
  return await runExample(file, folder)
}

const programs = codeBlocks.filter(isCompleteProgram)
/** Those for ZooKeeper run where its tests do. */
const onRedis = programs.filter((program) => !program.text.includes('zookeeper://') && !campaigns(program))

describe.concurrent('a program in the documents', () => {
  test.for(onRedis.map((program) => [program.title, program] as const))(
    'ends by itself: %s',
    async ([, program], { expect }) => {
      const { code, output } = await run(program, true)
      expect(code, output).toBe(0)
    },
  )

  test.for(onRedis.filter(({ text }) => WORK.test(text)).map((program) => [program.title, program] as const))(
    'ends when its work throws: %s',
    async ([, program], { expect }) => {
      const { code, output } = await run(program, false)
      expect(output).toContain('the work failed')
      expect(code, output).toBe(1)
    },
  )
})

test('the leader in the documents ends quietly on SIGTERM, as standby and as leader', async ({
  onTestFinished,
}) => {
  const [program, ...others] = programs.filter(campaigns)
  if (program === undefined) throw new Error('the documents show no leader')
  expect(others).toEqual([])
  const file = join(folder, 'leader.mjs')
  // The leader's work lasts until SIGTERM, and then sends a duplicate, as wrappers may.
  const work = `globalThis.scheduleNext = async () => {
    console.log('leads')
    await new Promise((resolve) => process.once('SIGTERM', resolve))
    process.kill(process.pid, 'SIGTERM')
  }`
  writeFileSync(file, `${work}\n${adaptForTest(program, true)}`)
  await using server = await startRedis()
  const start = () => {
    const child = spawn(process.execPath, [file], { env: { ...process.env, REDIS_URL: server.url } })
    onTestFinished(() => void child.kill('SIGKILL'))
    const output = { stdout: '', stderr: '' }
    for (const stream of ['stdout', 'stderr'] as const)
      child[stream].on('data', (chunk: Buffer) => (output[stream] += String(chunk)))
    const closed = once(child, 'close')
    const terminate = async () => {
      child.kill('SIGTERM')
      await closed
      return { code: child.exitCode, ...output }
    }
    return { output, terminate }
  }

  const leader = start()
  await eventually(() => leader.output.stdout !== '', 'the first process leads', 60_000)
  const standby = start()
  const waits = async () => String(await server.send('PUBSUB', 'CHANNELS')).includes('scheduler')
  await eventually(waits, 'the second process stands by', 60_000)
  expect(await standby.terminate()).toEqual({ code: 0, stdout: '', stderr: '' })
  expect(await leader.terminate()).toMatchObject({ code: 0, stderr: '' })
  expect(await server.send('EXISTS', 'scheduler')).toBe(0)
})

test('what opens a connection is a whole program', () => {
  expect(programs.length).toBeGreaterThan(3)
  expect(
    codeBlocks.filter((block) => opens(block) && !isCompleteProgram(block)).map(({ title }) => title),
  ).toEqual([])
})

test('programs and examples close what they opened in a `finally`', () => {
  const closes = /finally \{\n(?: {2,}.*\n)*? {2,}.*\.(close|stop|onApplicationShutdown)\(/
  const open = [...programs.filter(opens), ...examples].filter(({ text }) => !closes.test(text))
  expect(open.map(({ title }) => title)).toEqual([])
})
