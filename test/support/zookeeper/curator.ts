/** Runs Apache Curator in a Java child process that takes commands on stdin. */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { ensureCurator } from '../../../tools/servers/curator.mjs'
import { parseTurn, type Turn, type TurnsPlan } from '../java-turns.ts'
import { findJava } from './server.ts'

/** The Curator recipe to use. For example, `permits:3` is a semaphore with three permits. */
export type CuratorObject = 'lock' | 'read' | 'write' | 'leader' | `permits:${number}`

/** A connected Curator process. */
export class Curator implements AsyncDisposable {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>
  readonly #pending = new Map<string, (answer: string) => void>()
  #lastId = 0

  private constructor(port: number, program: readonly string[]) {
    this.#child = spawn(findJava(process.env), [...program, String(port)], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    this.#child.stdin.on('error', () => undefined)
    createInterface(this.#child.stdout).on('line', (line) => {
      const [id = '', ...words] = line.split(' ')
      this.#pending.get(id)?.(words.join(' '))
      this.#pending.delete(id)
    })
    this.#child.once('exit', () => {
      for (const settle of this.#pending.values()) settle('Java has ended')
    })
  }

  /** Starts the process and resolves once it is connected. `program` holds the arguments for `java`. */
  static async start(port: number, program: readonly string[] = ensureCurator()): Promise<Curator> {
    const curator = new Curator(port, program)
    const answer = await curator.#replyTo('ready')
    if (answer === 'yes') return curator
    await curator.kill()
    throw new Error(answer)
  }

  /** Acquires a lock, waiting if necessary. Commands for the same thread run in order. */
  async take(object: CuratorObject, path: string, thread = 'main'): Promise<void> {
    await this.#command('take', { object, path, thread })
  }

  /** Tries to acquire a lock, waiting for up to half a second. */
  try(object: CuratorObject, path: string, thread = 'main'): Promise<boolean> {
    return this.#command('try', { object, path, thread })
  }

  /** Releases the thread's hold on a lock. */
  async release(object: CuratorObject, path: string, thread = 'main'): Promise<void> {
    await this.#command('release', { object, path, thread })
  }

  /** Acquires a mutex repeatedly from several threads until `plan.endAt`, and resolves to all their turns. */
  async takeTurns(path: string, plan: TurnsPlan, thread = 'main'): Promise<readonly Turn[]> {
    const { threads, beginAt, endAt, holdMs, restMs } = plan
    const numbers = [threads, beginAt, endAt, holdMs, restMs].join(' ')
    const answer = await this.#send(`${thread} turns lock ${path} ${numbers}`)
    const turns = answer.split(' ').flatMap((turn) => (turn === '' ? [] : [parseTurn(turn)]))
    if (turns.flat().some(Number.isNaN)) throw new Error(`turns at ${path}: ${answer}`)
    return turns
  }

  /** Kills the process with SIGKILL. */
  async kill(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const gone = once(this.#child, 'exit')
    this.#child.kill('SIGKILL')
    await gone
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill()
  }

  async #command(
    verb: string,
    { object, path, thread }: { readonly object: string; readonly path: string; readonly thread: string },
  ): Promise<boolean> {
    const answer = await this.#send(`${thread} ${verb} ${object} ${path}`)
    if (answer !== 'yes' && answer !== 'no') throw new Error(`${verb} ${object} ${path}: ${answer}`)
    return answer === 'yes'
  }

  #send(words: string): Promise<string> {
    this.#lastId += 1
    const id = String(this.#lastId)
    const answer = this.#replyTo(id)
    this.#child.stdin.write(`${id} ${words}\n`)
    return answer
  }

  #replyTo(id: string): Promise<string> {
    return new Promise((resolve) => this.#pending.set(id, resolve))
  }
}
