/** Apache Curator in a Java process of its own, told over stdin which locks to take. */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { ensureCurator } from '../../../tools/servers/curator.mjs'
import { parseTurn, type Turn, type TurnsPlan } from '../java-turns.js'
import { findJava } from './server.js'

/** What Java takes: `permits:3` is a semaphore of three. */
export type CuratorObject = 'lock' | 'read' | 'write' | 'leader' | `permits:${number}`

/** A program that is ready to take locks. */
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

  /** Resolves when it is connected. `program`: what to start Java with. */
  static async start(port: number, program: readonly string[] = ensureCurator()): Promise<Curator> {
    const curator = new Curator(port, program)
    const answer = await curator.#replyTo('ready')
    if (answer === 'yes') return curator
    await curator.kill()
    throw new Error(answer)
  }

  /** Waits for a lock. Of one thread, one thing comes after the other. */
  async take(object: CuratorObject, path: string, thread = 'main'): Promise<void> {
    await this.#command('take', { object, path, thread })
  }

  /** Takes a lock if it can be had within half a second. */
  try(object: CuratorObject, path: string, thread = 'main'): Promise<boolean> {
    return this.#command('try', { object, path, thread })
  }

  /** Gives back what the thread has there. */
  async release(object: CuratorObject, path: string, thread = 'main'): Promise<void> {
    await this.#command('release', { object, path, thread })
  }

  /** Takes a mutex from many threads until the end, and resolves to every turn they had. */
  async takeTurns(path: string, plan: TurnsPlan, thread = 'main'): Promise<readonly Turn[]> {
    const { threads, beginAt, endAt, holdMs, restMs } = plan
    const numbers = [threads, beginAt, endAt, holdMs, restMs].join(' ')
    const answer = await this.#send(`${thread} turns lock ${path} ${numbers}`)
    const turns = answer.split(' ').flatMap((turn) => (turn === '' ? [] : [parseTurn(turn)]))
    if (turns.flat().some(Number.isNaN)) throw new Error(`turns at ${path}: ${answer}`)
    return turns
  }

  /** `kill -9`. */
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
