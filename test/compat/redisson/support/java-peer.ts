/** Runs Redisson in a Java child process and controls it over stdin and stdout. */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { eventually } from '../../../support/eventually.ts'
import { parseTurn, type Turn, type TurnsPlan } from '../../../support/java-turns.ts'
import type { RedissonPeer } from '../../../../tools/servers/redisson-peer.mjs'

/** An argument of a Java method. A number is passed as int or long, whichever the method takes. */
export type Argument = string | number | readonly string[] | Duration | typeof MS

/** The result of a Java method: null, its string form, or a list of strings. */
export type JavaResult = string | null | readonly string[]

/** `TimeUnit.MILLISECONDS`. */
export const MS: unique symbol = Symbol('ms')

/** A `java.time.Duration`. */
export interface Duration {
  readonly ms: number
}

/** An exception thrown in Java. `className` is the simple name of its class. */
export class JavaError extends Error {
  readonly className: string

  constructor(className: string, message: string) {
    super(`${className}: ${message}`)
    this.className = className
  }
}

/** This version of Redisson does not have the object or the method. */
export class UnsupportedByRedissonError extends Error {}

/** Settings of the Redisson client. */
export interface PeerOptions {
  /** `lockWatchdogTimeout`. */
  readonly watchdogMs: number
  /** `fairLockWaitTimeout`. */
  readonly fairWaitMs?: number
}

interface PendingCall {
  resolve(answer: JavaResult): void
  reject(error: Error): void
}

const SETPRIV = ['/usr/bin/setpriv', '/bin/setpriv'].find((path) => existsSync(path))

/** A Java process with one or more Redisson clients. Create it with {@link JavaPeer.start}. */
export class JavaPeer implements AsyncDisposable {
  readonly version: string
  readonly #child: ChildProcessByStdio<Writable, Readable, Readable>
  readonly #pending = new Map<string, PendingCall>()
  readonly #ready: Promise<void>
  #clientId = ''
  #lastId = 0
  #log = ''

  private constructor(peer: RedissonPeer, port: number, { watchdogMs, fairWaitMs }: PeerOptions) {
    this.version = peer.version
    const settings = [`-Dport=${port}`, `-Dwatchdog=${watchdogMs}`]
    if (fairWaitMs !== undefined) settings.push(`-DfairWait=${fairWaitMs}`)
    const argv = [peer.java, ...settings, ...peer.args]
    // setpriv makes the kernel kill Java when this process dies, even by SIGKILL.
    const [command = '', ...args] =
      SETPRIV === undefined ? argv : [SETPRIV, '--pdeathsig', 'KILL', '--', ...argv]
    this.#child = spawn(command, args, { stdio: ['pipe', 'pipe', 'pipe'] })
    this.#child.stdin.on('error', () => undefined)
    this.#child.stderr.on('data', (chunk: Buffer) => {
      this.#log = (this.#log + chunk.toString()).slice(-4_000)
    })
    this.#ready = new Promise((resolve, reject) => {
      this.#pending.set('ready', { resolve: () => resolve(), reject })
    })
    createInterface(this.#child.stdout).on('line', (line) => this.#receive(line))
    for (const event of ['exit', 'error'] as const) this.#child.once(event, () => this.#fail())
  }

  /** Resolves when Redisson is connected. */
  static async start(peer: RedissonPeer, port: number, options: PeerOptions): Promise<JavaPeer> {
    const java = new JavaPeer(peer, port, options)
    await java.#ready
    return java
  }

  /** The id of the first Redisson client, which prefixes its owner ids. */
  get clientId(): string {
    return this.#clientId
  }

  /** Returns the Java thread with this name. The thread starts with its first command. */
  thread(name: string): JavaThread {
    return new JavaThread((command, ...fields) => this.#send(name, command, fields))
  }

  /** Connects a new client to another server. Resolves to the client's index, for use with `onServer`. */
  async open(port: number): Promise<number> {
    return Number(await this.#send(`port-${port}`, 'open', [String(port)]))
  }

  /** Shuts down a client created by `open`, so that it stops reconnecting. */
  async close(clientIndex: number): Promise<void> {
    await this.#send(`close-${clientIndex}`, 'close', [String(clientIndex)])
  }

  /** Kills the process with SIGKILL, so it releases no locks and publishes no messages. */
  async kill(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const gone = once(this.#child, 'exit')
    this.#child.kill('SIGKILL')
    await gone
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill()
  }

  #send(thread: string, command: string, fields: readonly string[]): Promise<JavaResult> {
    this.#lastId += 1
    const id = String(this.#lastId)
    return new Promise((resolve, reject) => {
      this.#pending.set(id, { resolve, reject })
      this.#child.stdin.write(`${[id, encodeURIComponent(thread), command, ...fields].join(' ')}\n`)
    })
  }

  #receive(line: string): void {
    const [id = '', ...fields] = line.split(' ')
    if (id === 'ready') this.#clientId = fields[0] ?? ''
    const call = this.#pending.get(id)
    this.#pending.delete(id)
    const [outcome, first = '', second = ''] = id === 'ready' ? ['ok', '-'] : fields
    if (outcome === 'ok') call?.resolve(decode(first))
    else if (outcome === 'lacks')
      call?.reject(new UnsupportedByRedissonError(`Redisson ${this.version} lacks ${text(first)}`))
    else call?.reject(new JavaError(first, text(second)))
  }

  #fail(): void {
    for (const call of this.#pending.values())
      call.reject(new Error(`The Java process has exited:\n${this.#log}`))
    this.#pending.clear()
  }
}

/** A Java thread, which runs its calls in order and is a single lock owner. */
export class JavaThread {
  readonly #send: (command: string, ...fields: readonly string[]) => Promise<JavaResult>

  constructor(send: (command: string, ...fields: readonly string[]) => Promise<JavaResult>) {
    this.#send = send
  }

  /** Calls a method of a Redisson object. Objects.java in `interop/` describes the reference format. */
  call(reference: string, method: string, ...args: readonly Argument[]): Promise<JavaResult> {
    return this.#send('call', reference, method, ...args.map(encode))
  }

  /** Returns this thread's owner id in Redis: `<client id>:<thread id>`. */
  async owner(): Promise<string> {
    return String(await this.#send('owner'))
  }

  /** Returns the names of the methods that a Redisson interface declares itself or inherits from the JDK. */
  async methods(type: string): Promise<readonly string[]> {
    const names = await this.#send('methods', type)
    return typeof names === 'string' || names === null ? [] : names
  }

  /** Resolves when the thread has finished its attempt and is blocked waiting for a message. */
  async untilAsleep(): Promise<void> {
    await eventually(
      async () => (await this.#send('asleep')) === 'true',
      'the Java thread is waiting for a message',
    )
  }

  /** Interrupts the thread's current call. */
  async interrupt(): Promise<void> {
    await this.#send('interrupt')
  }

  /** Acquires an object repeatedly from several threads. Resolves to the violations detected. */
  async contend(reference: string, plan: ContentionPlan): Promise<readonly string[]> {
    const { canary, kind, threads, times, pauseMs, leaseMs = 0 } = plan
    const numbers = [threads, times, pauseMs, leaseMs].map(String)
    const violations = await this.#send(
      'contend',
      reference,
      encodeURIComponent(canary),
      String(kind),
      ...numbers,
    )
    return typeof violations === 'string' || violations === null ? ['no list'] : violations
  }

  /** Acquires a lock in a loop from several threads until `endAt`. Resolves to the timestamps of every hold. */
  async takeTurns(reference: string, plan: TurnsPlan): Promise<readonly Turn[]> {
    const { threads, beginAt, endAt, holdMs, restMs } = plan
    const turns = await this.#send(
      'turns',
      reference,
      ...[threads, beginAt, endAt, holdMs, restMs].map(String),
    )
    if (typeof turns === 'string' || turns === null) throw new Error('no list of turns')
    return turns.map(parseTurn)
  }
}

/** The exclusion rule to check: exclusive, shared, exclusive with a fencing token, or a maximum number of holders. */
export type CanaryKind = 'alone' | 'shared' | 'fenced' | number

/** The parameters of a contention test. */
export interface ContentionPlan {
  /** The prefix of the keys that count concurrent holders. */
  readonly canary: string
  readonly kind: CanaryKind
  readonly threads: number
  /** The number of acquisitions per thread. */
  readonly times: number
  /** The maximum time for which the object is held. */
  readonly pauseMs: number
  /** If omitted, locks use the watchdog and permits never expire. */
  readonly leaseMs?: number | undefined
}

function encode(argument: Argument): string {
  if (argument === MS) return 'u'
  if (typeof argument === 'number') return `n${argument}`
  if (typeof argument === 'string') return `s${encodeURIComponent(argument)}`
  if (typeof argument === 'object' && 'ms' in argument) return `d${argument.ms}`
  return `l${argument.map((item) => encodeURIComponent(item)).join(',')}`
}

function decode(word: string): JavaResult {
  if (word === '-') return null
  if (word.startsWith('=')) return text(word.slice(1))
  return word === '[' ? [] : word.slice(1).split(',').map(text)
}

/** Java's URLEncoder encodes a space as a plus sign. */
function text(word: string): string {
  return decodeURIComponent(word.replaceAll('+', ' '))
}
