/** A rolling deployment: processes of the release and of today take turns, while one after the other is replaced. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { eventually } from '../../support/eventually.js'
import { startRedis } from '../../support/server.js'

const [RELEASE, CURRENT] = [ensureRelease(), join(import.meta.dirname, '../../..')].map((folder) =>
  join(folder, 'src/index.ts'),
) as [string, string]
const PROGRAM = join(import.meta.dirname, 'rolling.program.ts')
/** For each process, in the company of each other one. */
const ROUNDS = 3
/** Only says when to give up. */
const TIMEOUT_MS = 100_000

/** A process. It is killed when the test is finished. */
class Member {
  readonly lines: string[] = []
  errors = ''
  readonly #process
  readonly #ended: Promise<unknown[]>

  constructor(module: string, port: number) {
    const args = ['--import', 'tsx', PROGRAM, module, String(port)]
    this.#process = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'pipe'] })
    createInterface(this.#process.stdout).on('line', (line) => this.lines.push(line))
    this.#process.stderr.on('data', (chunk: Buffer) => (this.errors += String(chunk)))
    this.#ended = once(this.#process, 'close')
    onTestFinished(async () => {
      this.#process.kill('SIGKILL')
      await this.#ended
    })
  }

  get rounds(): number {
    return this.lines.filter((line) => line === 'round').length
  }

  /** Lets it finish its round. */
  async leave(): Promise<void> {
    this.#process.stdin.end()
    expect(await this.#ended, this.errors).toEqual([0, null])
    expect(this.lines.filter((line) => line !== 'round')).toEqual([])
  }
}

async function untilMoreRounds(members: readonly Member[]): Promise<void> {
  const targets = members.map((member) => member.rounds + ROUNDS)
  const done = () => members.every((member, i) => member.rounds >= (targets[i] ?? 0))
  await eventually(done, `all go around:\n${members.map(({ errors }) => errors).join('\n')}`, TIMEOUT_MS)
}

test('nobody meets anybody inside, nobody is kept out, and tokens only grow', async () => {
  await using server = await startRedis()
  const members = [new Member(RELEASE, server.port), new Member(RELEASE, server.port)]
  await untilMoreRounds(members)
  // On to today, and back again, as when something else was wrong with the deployment.
  for (const module of [CURRENT, CURRENT, RELEASE]) {
    members.push(new Member(module, server.port))
    await untilMoreRounds(members)
    await members.shift()?.leave()
  }
  for (const member of members) await member.leave()
}, 400_000)
