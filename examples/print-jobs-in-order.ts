// Three front desks share one printer through a fair lock. Jobs print one at a time, in order of arrival. A job that
// is aborted while it waits leaves the queue.
import { subscribe } from 'node:diagnostics_channel'
import { appendFile, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
const folder = await mkdtemp(join(tmpdir(), 'printer-'))
const outputFile = join(folder, 'paper.txt')

// In production, each desk would be a separate process.
const desks = ['north', 'south', 'east'].map((name) => {
  const client = new Redis(url)
  return { name, client, holdfast: createHoldfast(client) }
})

interface Job {
  readonly desk: number
  readonly title: string
  readonly pages: number
  readonly signal?: AbortSignal
}

async function print({ desk, title, pages, signal }: Job): Promise<string> {
  const printerLock = desks[desk]?.holdfast.fairLock('lock:printer:first-floor')
  if (printerLock === undefined) throw new Error('No such desk')
  try {
    return await printerLock.using({ signal }, async () => {
      for (let page = 1; page <= pages; page++) {
        await sleep(100)
        await appendFile(outputFile, `${title} ${String(page)}/${String(pages)}\n`)
      }
      return `${title}: printed`
    })
  } catch (error) {
    if (signal?.aborted !== true) throw error
    return `${title}: ${String(signal.reason)}`
  }
}

const cancellation = new AbortController()
const jobs: Job[] = [
  { desk: 0, title: 'report', pages: 3 },
  { desk: 1, title: 'invoice', pages: 1 },
  { desk: 2, title: 'menu', pages: 2, signal: cancellation.signal },
  { desk: 0, title: 'ticket', pages: 1 },
  { desk: 1, title: 'poster', pages: 2 },
]
// To make the order predictable, submit each job only after the previous one holds the lock or is queued.
let arrivedCount = 0
for (const channel of ['holdfast:acquire:granted', 'holdfast:acquire:wait'])
  subscribe(channel, () => (arrivedCount += 1))
try {
  const printResults: Promise<string>[] = []
  for (const job of jobs) {
    printResults.push(print(job))
    while (arrivedCount < printResults.length) await sleep(1)
  }
  cancellation.abort('the customer left')
  for (const line of await Promise.all(printResults)) console.log(line)

  const printedLines = (await readFile(outputFile, 'utf8')).trim().split('\n')
  const expectedLines = [
    'report 1/3',
    'report 2/3',
    'report 3/3',
    'invoice 1/1',
    'ticket 1/1',
    'poster 1/2',
    'poster 2/2',
  ]
  if (printedLines.join() !== expectedLines.join())
    throw new Error(`Out of order: ${printedLines.join(', ')}`)
} finally {
  await Promise.all(desks.map(({ holdfast }) => holdfast.close()))
  for (const { client } of desks) client.disconnect()
  await rm(folder, { recursive: true })
}
