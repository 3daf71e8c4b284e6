/** Replaces two processes of the Express recipe in docs/recipes/frameworks.md, under requests and in the middle of a job. */
import { fork, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../src/index.js'
import { startPostgres } from '../../support/databases/postgres.js'
import { eventually } from '../../support/eventually.js'
import { freePort } from '../../support/ports.js'
import { startRedis } from '../../support/server.js'
import { TS_LOADER } from '../../support/ts-loader.js'

const SLOW_MS = 120_000
const page = readFileSync(new URL('../../../docs/recipes/frameworks.md', import.meta.url), 'utf8')
const [, recipe = ''] = /```js\n([^]*?)```/.exec(page) ?? []

class Deployment {
  /** The output of all processes. */
  readonly lines: string[] = []
  readonly paidPaths: string[] = []
  #requestCount = 0

  /** Starts a process, with three clients that keep their connections alive and pay for the same user. */
  async start(url: string): Promise<{ child: ChildProcess; port: number; ended: Promise<unknown> }> {
    const port = await freePort()
    const child = fork(new URL('deployment.program.ts', import.meta.url), [recipe, url, String(port)], {
      execArgv: ['--import', TS_LOADER],
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    if (child.stdout !== null) createInterface(child.stdout).on('line', (line) => this.lines.push(line))
    await this.untilPrinted(`ready ${port}`)
    const ended = Promise.all([once(child, 'close'), ...[1, 2, 3].map(() => this.#payUntilRefused(port))])
    await eventually(
      () => this.paidPaths.some((path) => path.includes(`?${port}-`)),
      'it has been paid',
      SLOW_MS,
    )
    return { child, port, ended }
  }

  async untilPrinted(line: string): Promise<void> {
    await eventually(() => this.lines.includes(line), `a process prints ${line}`, SLOW_MS)
  }

  valuesOf(word: string): string[] {
    return this.lines.filter((line) => line.startsWith(word)).map((line) => line.slice(word.length + 1))
  }

  async #payUntilRefused(port: number): Promise<void> {
    for (;;) {
      const path = `/users/1/charge?${port}-${++this.#requestCount}`
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST' }).catch(
        () => undefined,
      )
      if ((await response?.text()) !== '"paid"') return
      this.paidPaths.push(path)
    }
  }
}

test.each([
  ['Redis', () => startRedis()],
  ['PostgreSQL', () => startPostgres({ fast: true })],
])(
  'a deployment on %s fails no accepted request, finishes each tick once and leaves no lock',
  async (_, startStore) => {
    await using store = await startStore()
    await using holdfast = await connect(store.url)
    const deployment = new Deployment()
    const ticks: string[] = []
    const successors = []
    for (const old of [await deployment.start(store.url), await deployment.start(store.url)]) {
      const at = Date.now()
      ticks.push(String(at))
      old.child.send(at)
      await deployment.untilPrinted(`begun ${at}`)
      old.child.kill('SIGINT') // as PM2 does
      await old.ended
      expect(old.child.exitCode).toBe(0)
      expect(await holdfast.jobs()).toMatchObject([{ tick: at, outcome: 'succeeded' }])
      const successor = await deployment.start(store.url)
      successors.push(successor)
      successor.child.send(at)
      await deployment.untilPrinted(`called ${at} ${successor.port}`)
    }
    for (const { child } of successors) child.kill('SIGTERM')
    await Promise.all(successors.map(({ ended }) => ended))
    expect(deployment.paidPaths.sort()).toEqual(deployment.valuesOf('accepted').sort())
    expect(deployment.valuesOf('finished')).toEqual(ticks)
    expect(await holdfast.locks().next()).toMatchObject({ done: true })
  },
  2 * SLOW_MS,
)
