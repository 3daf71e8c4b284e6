/** Runs a real Redis server for tests, on a loopback port and in a temporary directory. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { findRedisServer, HOW_TO_INSTALL } from '../../tools/servers/redis-server.mjs'
import { findServer, type ServerName } from '../../tools/servers/redis-versions.mjs'
import { currentProcess } from '../sim/core/process.ts'
import { outside } from '../sim/core/simulation.ts'
import { SimulatedRedis } from '../sim/stores/redis.ts'
import { accessArgs, type Access } from './access.ts'
import { RespConnection } from './resp-connection.ts'
import { freePort } from './ports.ts'
import type { Value } from './resp.ts'

export interface RedisOptions {
  /** Extra command-line arguments, which override the defaults. */
  readonly args?: readonly string[] | undefined
  /** The server version to run. Defaults to the executable that HOLDFAST_REDIS_SERVER names. */
  readonly server?: ServerName | undefined
  /** TLS and authentication settings. Defaults to none. */
  readonly access?: Access | undefined
  /** Runs the server as a Sentinel, with these lines as its config file. */
  readonly sentinel?: readonly string[] | undefined
  /** The lines of a config file, which CONFIG REWRITE needs. Defaults to no file. */
  readonly config?: readonly string[] | undefined
  /** A fixed port. Defaults to a free one. */
  readonly port?: number | undefined
  /** A working directory, which is kept. Defaults to a temporary one that `stop` removes. */
  readonly dir?: string | undefined
}

const READY_WITHIN_MS = 15_000
const STOP_WITHIN_MS = 5_000
const START_TRIES = 5
// With setpriv, the server dies with its parent process even if the parent is killed.
const SETPRIV = ['/usr/bin/setpriv', '/bin/setpriv'].find((path) => existsSync(path))

const running = new Set<RedisServer>()
process.on('exit', () => {
  for (const server of running) server.reap()
})

/** Starts a server and resolves when it answers PING. In a simulation, the server joins it and ends with it. */
export async function startRedis(options: RedisOptions = {}): Promise<RedisServer> {
  const server = await outside(() => launch(options))
  currentProcess()?.simulation.defer(() => server.stop())
  server.joinSimulation()
  return server
}

async function launch(options: RedisOptions): Promise<RedisServer> {
  // The runner sets this also if the installed server is too old, and recognises the message: tools/test/test-record.mjs.
  if (process.env['HOLDFAST_MISSING'] === 'redis-server')
    throw new Error(`no redis-server here: ${HOW_TO_INSTALL}`)
  for (let tries = 1; ; tries++) {
    const server = new RedisServer(options.port ?? (await freePort()), options)
    try {
      await server.start()
      return server
    } catch (error) {
      await server.stop()
      // Another process may have taken the free port in the meantime.
      const portTaken = String(error).includes('Address already in use')
      if (!portTaken || options.port !== undefined || tries === START_TRIES) throw error
    }
  }
}

/** A Redis server. A restart changes `pid`, but keeps the port and directory. */
export class RedisServer implements AsyncDisposable {
  readonly port: number
  readonly url: string
  readonly dir: string
  readonly access: Access
  readonly #name: ServerName | undefined
  readonly #args: readonly string[]
  readonly #keepDir: boolean
  readonly #isSentinel: boolean
  #process: ChildProcess | undefined
  #paused = false
  #simulated: SimulatedRedis | undefined

  /** Use {@link startRedis}. */
  constructor(port: number, options: RedisOptions) {
    this.port = port
    this.access = options.access ?? {}
    const { tls, password } = this.access
    const userinfo = password === undefined ? '' : `:${password}@`
    this.url = `${tls === undefined ? 'redis' : 'rediss'}://${userinfo}127.0.0.1:${port}`
    this.#name = options.server
    this.#keepDir = options.dir !== undefined
    this.dir = options.dir ?? mkdtempSync(join(tmpdir(), 'holdfast-redis-'))
    this.#args = options.args ?? []
    const config = options.sentinel ?? options.config
    if (config !== undefined) writeFileSync(this.#configFile(), config.join('\n'))
    this.#isSentinel = options.sentinel !== undefined
  }

  /** The process id. Throws while the server is down. */
  get pid(): number {
    const pid = this.#process?.pid
    if (pid === undefined) throw new Error('the server is not running')
    return pid
  }

  get running(): boolean {
    return this.#process !== undefined
  }

  /** Whether the server is running and not paused. */
  get responsive(): boolean {
    return this.running && !this.#paused
  }

  /** Puts the server on the network and the clock of the current simulation, if any, until that ends. */
  joinSimulation(): void {
    const simulation = currentProcess()?.simulation
    if (simulation === undefined) return
    this.#simulated = new SimulatedRedis(simulation, this.port)
    simulation.defer(() => (this.#simulated = undefined))
  }

  /** Starts the server again after `stop` or `kill`, with any data in its directory. */
  async start(): Promise<void> {
    await outside(() => this.#start())
    if (this.#simulated !== undefined) this.#simulated.isListening = true
  }

  async #start(): Promise<void> {
    if (this.#process !== undefined) throw new Error('the server is running already')
    const child = this.#spawn()
    this.#process = child
    this.#paused = false
    running.add(this)
    child.once('exit', () => {
      this.#forget(child)
    })
    child.once('error', () => {
      this.#forget(child)
    })
    await this.#untilReady(child)
  }

  /** Shuts the server down cleanly. Its data is lost unless `args` enabled persistence. */
  async stop(): Promise<void> {
    // Redis takes up to 100 ms to act on SIGTERM. Simulated clients cannot tell it from SIGKILL.
    const signal = this.#simulated === undefined || this.#keepDir ? 'SIGTERM' : 'SIGKILL'
    await outside(() => this.#end(signal))
    if (!this.#keepDir) rmSync(this.dir, { recursive: true, force: true })
  }

  /** Sends SIGKILL, so nothing is saved. The directory remains for `start` or `restart`. */
  kill(): Promise<void> {
    return outside(() => this.#end('SIGKILL'))
  }

  /** Sends SIGSTOP. Connections stay open but get no replies. */
  pause(): void {
    if (this.#simulated === undefined) process.kill(this.pid, 'SIGSTOP')
    else this.#simulated.process.pause()
    this.#paused = true
  }

  /** Sends SIGCONT. */
  resume(): void {
    if (this.#simulated === undefined) process.kill(this.pid, 'SIGCONT')
    else this.#simulated.process.resume()
    this.#paused = false
  }

  /**
   * Kills the server and restarts it empty on the same port. With `keepData`, a running server saves its data
   * first, and the new one loads whatever the directory contains.
   */
  async restart({ keepData = false }: { keepData?: boolean | undefined } = {}): Promise<void> {
    if (keepData && this.running) await this.send('SAVE')
    await this.kill()
    if (!keepData) this.#clearDir()
    await this.start()
  }

  /** Sends one command on a new connection. */
  async send(...command: readonly (string | number)[]): Promise<Value> {
    const connection = await RespConnection.open(this.port, this.access)
    try {
      return await connection.send(...command)
    } finally {
      connection.close()
    }
  }

  /** Kills the server synchronously, for use in an `exit` handler. */
  reap(): void {
    this.#process?.kill('SIGKILL')
    if (!this.#keepDir) rmSync(this.dir, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const child = this.#process
    if (child === undefined) return
    const gone = once(child, 'exit')
    // A paused process handles SIGTERM only after SIGCONT.
    child.kill(signal)
    child.kill('SIGCONT')
    const timer = setTimeout(() => child.kill('SIGKILL'), STOP_WITHIN_MS)
    await gone
    clearTimeout(timer)
    if (this.#simulated === undefined) return
    this.#simulated.isListening = false
    await this.#simulated.closeConnections()
    this.#simulated.process.resume()
  }

  #spawn(): ChildProcess {
    const binary = this.#program()
    const log = openSync(this.#logFile(), 'a')
    const [command, ...before] =
      SETPRIV === undefined ? [binary] : [SETPRIV, '--pdeathsig', 'KILL', '--', binary]
    try {
      return spawn(command, [...before, ...this.#serverArgs()], {
        stdio: ['ignore', log, log],
        cwd: this.dir,
      })
    } finally {
      closeSync(log)
    }
  }

  #program(): string {
    const name = this.#name
    const found = name === undefined ? findRedisServer() : findServer(name)
    const tool =
      name === undefined ? 'tools/servers/redis-server.mjs' : `tools/servers/redis-versions.mjs ${name}`
    if (found === undefined) throw new Error(`no ${name ?? 'redis-server'} here: run \`node ${tool}\``)
    return found
  }

  #serverArgs(): string[] {
    const network = [...accessArgs(this.access, this.port, this.dir), '--bind', '127.0.0.1']
    if (this.#isSentinel) return [this.#configFile(), '--sentinel', ...network, ...this.#args]
    const defaults = ['--dir', this.dir, '--save', '', '--daemonize', 'no', '--enable-debug-command', 'yes']
    return [...[this.#configFile()].filter(existsSync), ...network, ...defaults, ...this.#args]
  }

  async #untilReady(child: ChildProcess): Promise<void> {
    const deadline = performance.now() + READY_WITHIN_MS
    while (this.#process === child && performance.now() < deadline) {
      if (await this.#answersPing()) return
      await sleep(5)
    }
    throw new Error(`redis-server on port ${this.port} did not start:\n${this.#lastLogLines()}`)
  }

  async #answersPing(): Promise<boolean> {
    try {
      return (await this.send('PING')) === 'PONG'
    } catch {
      return false
    }
  }

  #forget(child: ChildProcess): void {
    if (this.#process !== child) return
    this.#process = undefined
    running.delete(this)
  }

  #clearDir(): void {
    for (const name of readdirSync(this.dir)) rmSync(join(this.dir, name), { recursive: true, force: true })
  }

  #configFile(): string {
    return join(this.dir, 'server.conf')
  }

  #logFile(): string {
    return join(this.dir, 'redis.log')
  }

  #lastLogLines(): string {
    return readFileSync(this.#logFile(), 'utf8').trimEnd().split('\n').slice(-5).join('\n')
  }
}
