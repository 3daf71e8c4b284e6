/**
 * A child process of recipes.deep.test.ts. It defines what the recipes `declare`, and loads one of them. Work lasts
 * until its signal aborts or the test sends `finish`. The application's data is in files in the working directory.
 */
import { EventEmitter, once } from 'node:events'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type * as Package from '../../../src/index.ts'

const [recipeUrl = '', address = ''] = process.argv.slice(2)
const { connect } = createRequire(recipeUrl)('holdfast') as typeof Package
const commands = new EventEmitter()

async function work(name: string | number, signal?: AbortSignal): Promise<void> {
  console.log(`begin ${name}`)
  try {
    await once(commands, 'finish', { signal })
  } finally {
    console.log(`end ${name}`)
  }
}

Object.assign(globalThis, {
  holdfast: await connect(address),
  async runMigrations() {
    if (existsSync('migrated')) return
    await work('migration')
    writeFileSync('migrated', '')
  },
  isHandled: existsSync,
  markHandled: (eventId: string) => writeFileSync(eventId, ''),
  fulfil: work,
  async fulfilOrder(orderId: string, signal: AbortSignal) {
    if (existsSync(orderId)) return
    await work(orderId, signal)
    writeFileSync(orderId, '')
  },
  loadTokens: (): unknown => JSON.parse(readFileSync('tokens', 'utf8')),
  async requestTokens(refresh: string) {
    await work(refresh)
    const next = String(Number(refresh) + 1)
    return { access: `access-${next}`, refresh: next, expiresAt: Date.now() + 3_600_000 }
  },
  replaceTokens(_accountId: number, _used: string, tokens: object) {
    writeFileSync('tokens.new', JSON.stringify(tokens))
    renameSync('tokens.new', 'tokens')
  },
  runExport: work,
  createWorker: () => ({
    start: () => Promise.resolve('begin worker').then(console.log),
    stop: () =>
      existsSync('stop-fails')
        ? Promise.reject(new Error('The worker did not stop'))
        : Promise.resolve('end worker').then(console.log),
  }),
  consume: work,
})

type Exports = Readonly<Record<string, (...args: unknown[]) => Promise<unknown>>>
const loading = import(recipeUrl) as Promise<Exports>

process.on('disconnect', () => process.exit())
process.on('message', ([name, id, ...args]: [string, number, ...unknown[]]) => {
  if (name === 'finish') commands.emit('finish')
  else
    void loading
      .then((recipe) => recipe[name]?.(...args))
      .catch((error: unknown) => (error as Error).name)
      .then((result) => console.log(`result-${id} ${String(result)}`))
})
console.log('process started')
await loading
console.log('process loaded')
