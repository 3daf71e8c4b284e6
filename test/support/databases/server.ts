/** Runs a real database server for tests, on a loopback port and in a temporary directory. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../eventually.ts'
import { freePort } from '../ports.ts'
import { isAnyRunning, launch, SERVER_USER, signal, processTree } from './processes.ts'

export interface ServerOptions {
  /** Server settings by name, which override the defaults. */
  readonly settings?: Readonly<Record<string, string | number>> | undefined
  /** A fixed port. Defaults to a free one. */
  readonly port?: number | undefined
}

export interface DatabaseOptions extends ServerOptions {
  /** A non-default version, as named after the dash in `tools/servers/databases.mjs`. */
  readonly version?: string | undefined
  /**
   * Disables fsync, for tests that never crash the server. By default the server is as durable as in
   * production.
   */
  readonly fast?: boolean | undefined
  /** Makes PostgreSQL accept any password, for tests that would otherwise spend most of their time in SCRAM. */
  readonly trust?: boolean | undefined
}

/** Describes how to run one kind of server. */
export interface ServerSpec {
  readonly name: string
  /** Prepares the directory before the first start. */
  readonly prepare: (dir: string) => Promise<void> | void
  readonly program: string
  /** The location of the program's support files, if they are not next to the executable. */
  readonly files?: string | undefined
  readonly args: (dir: string, port: number) => readonly string[]
  readonly url: (port: number) => string
  /** Rejects until the server accepts logins. */
  readonly logIn: (url: string) => Promise<void>
  /** Called repeatedly until the server accepts logins. */
  readonly whileStarting?: (pid: number) => void
  /** Called after each successful start. */
  readonly onReady?: (dir: string, pid: number) => void
  /** The signal for a clean shutdown that does not wait for clients. */
  readonly shutdownSignal: NodeJS.Signals
  /** Set if a killed server would leave semaphores behind. */
  readonly needsCleanShutdown?: boolean
}

const READY_WITHIN_MS = 25_000
const STOP_WITHIN_MS = 30_000
const START_TRIES = 5

const started = new Set<DatabaseServer>()
process.on('exit', () => {
  for (const server of started) server.reap()
})

/** Starts a server and resolves once it accepts logins. */
export async function startServer(spec: ServerSpec, { port }: ServerOptions): Promise<DatabaseServer> {
  for (let tries = 1; ; tries++) {
    const server = new DatabaseServer(spec, port ?? (await freePort()))
    try {
      await spec.prepare(server.dir)
      await server.start()
      return server
    } catch (error) {
      await server.stop()
      // Another process may have taken the free port in the meantime.
      const portTaken = /address already in use/i.test(String(error))
      if (!portTaken || port !== undefined || tries === START_TRIES) throw error
    }
  }
}

/** A database server. A restart changes `pid`, but keeps the port, URL and data. */
export class DatabaseServer implements AsyncDisposable {
  readonly port: number
  /** Includes the superuser's name and password. */
  readonly url: string
  readonly dir: string
  readonly #spec: ServerSpec
  #process: ChildProcess | undefined
  #guard: ChildProcess | undefined

  /** Use a factory such as `startPostgres`. */
  constructor(spec: ServerSpec, port: number) {
    this.#spec = spec
    this.port = port
    this.url = spec.url(port)
    this.dir = mkdtempSync(join(tmpdir(), `holdfast-${spec.name}-`))
    if (SERVER_USER !== undefined) chownSync(this.dir, SERVER_USER, SERVER_USER)
    started.add(this)
  }

  /** The process id. Throws while the server is down. */
  get pid(): number {
    const pid = this.#process?.pid
    if (pid === undefined) throw new Error(`${this.#spec.name} is not running`)
    return pid
  }

  get running(): boolean {
    return this.#process !== undefined
  }

  /** Starts the server again after `kill`, with its data. */
  async start(): Promise<void> {
    if (this.running) throw new Error(`${this.#spec.name} is running already`)
    const { program, files, needsCleanShutdown, shutdownSignal } = this.#spec
    const args = this.#spec.args(this.dir, this.port)
    const deathSignal = needsCleanShutdown === true ? shutdownSignal : 'SIGKILL'
    const child = launch({ program, args, dir: this.dir, log: this.#log, files, deathSignal })
    this.#process = child
    const forget = () => {
      if (this.#process === child) this.#process = undefined
    }
    child.once('exit', forget)
    child.once('error', forget)
    const timer = setInterval(() => {
      if (this.running) this.#spec.whileStarting?.(this.pid)
    }, 50)
    await this.#untilReady().finally(() => clearInterval(timer))
    this.#spec.onReady?.(this.dir, this.pid)
  }

  /** Ends the server and deletes its data. */
  async stop(): Promise<void> {
    if (this.#spec.needsCleanShutdown === true) await this.#shutDown()
    await this.kill()
    started.delete(this)
    rmSync(this.dir, { recursive: true, force: true })
  }

  /** Shuts the server down cleanly if it is running, and starts it again with its data. */
  async restart(): Promise<void> {
    await this.#shutDown()
    await this.start()
  }

  /**
   * Sends SIGKILL to all server processes, like a machine crash. The data remains for `start` or `restart`.
   */
  async kill(): Promise<void> {
    if (!this.running) return
    const exited = this.#exited()
    const pids = this.#freeze()
    signal(pids, 'SIGKILL')
    this.#stopGuard()
    await exited
    // Shared memory that a surviving process holds would prevent the next start.
    await eventually(() => !isAnyRunning(pids), `all processes of ${this.#spec.name} have ended`)
  }

  /** Sends SIGSTOP to all server processes. Connections stay open but get no replies. */
  pause(): void {
    const pids = this.#freeze()
    if (this.#guard !== undefined) return
    // If the test process is killed, only the main server process dies with it. The guard then reads EOF and
    // kills the rest.
    const script = `read -r _; kill -KILL ${pids.join(' ')}`
    this.#guard = spawn('/bin/sh', ['-c', script], { stdio: ['pipe', 'ignore', 'ignore'] })
  }

  /** Sends SIGCONT to all server processes. */
  resume(): void {
    this.#stopGuard()
    signal(processTree(this.pid), 'SIGCONT')
  }

  /** Ends the server without waiting, for use in an `exit` handler. */
  reap(): void {
    if (this.#spec.needsCleanShutdown === true) this.#process?.kill(this.#spec.shutdownSignal)
    else if (this.running) signal(this.#freeze(), 'SIGKILL')
    rmSync(this.dir, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  get #log(): string {
    return join(this.dir, 'server.log')
  }

  /** Stops the main process before listing its descendants, so that it cannot fork new ones. */
  #freeze(): number[] {
    process.kill(this.pid, 'SIGSTOP')
    const pids = processTree(this.pid)
    signal(pids, 'SIGSTOP')
    return pids
  }

  #stopGuard(): void {
    this.#guard?.kill('SIGKILL')
    this.#guard = undefined
  }

  async #shutDown(): Promise<void> {
    if (!this.running) return
    const exited = this.#exited()
    this.resume()
    this.#process?.kill(this.#spec.shutdownSignal)
    const timer = setTimeout(() => void this.kill(), STOP_WITHIN_MS)
    await exited
    clearTimeout(timer)
  }

  async #exited(): Promise<void> {
    if (this.#process !== undefined) await once(this.#process, 'exit')
  }

  async #untilReady(): Promise<void> {
    const deadline = performance.now() + READY_WITHIN_MS
    let lastError: unknown
    while (this.running && performance.now() < deadline) {
      try {
        await this.#spec.logIn(this.url)
        return
      } catch (error) {
        lastError = error
        await sleep(40)
      }
    }
    const lines = readFileSync(this.#log, 'utf8').trimEnd().split('\n').slice(-15).join('\n')
    throw new Error(`${this.#spec.name} on port ${this.port} did not start:\n${lines}`, { cause: lastError })
  }
}
