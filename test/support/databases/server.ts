/** A real database server for tests: on a port of 127.0.0.1, in a temporary folder, ended by its process id. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../eventually.js'
import { freePort } from '../ports.js'
import { isAnyRunning, launch, SERVER_USER, signal, processTree } from './processes.js'

export interface ServerOptions {
  /** Settings of the server by name, which win over all others. */
  readonly settings?: Readonly<Record<string, string | number>> | undefined
  /** Fixed port. Omitted: a free one. */
  readonly port?: number | undefined
}

export interface DatabaseOptions extends ServerOptions {
  /** Another version than the usual one, as `tools/servers/databases.mjs` names it after the dash. */
  readonly version?: string | undefined
  /** Nothing waits for the disk: for tests that lose no server. By default everything is as durable as users have it. */
  readonly fast?: boolean | undefined
}

/** What differs between the databases. */
export interface ServerSpec {
  readonly name: string
  /** Fills the folder before the first start. */
  readonly prepare: (dir: string) => Promise<void> | void
  readonly program: string
  /** Where its own files are, if not beside the program. */
  readonly files?: string | undefined
  readonly args: (dir: string, port: number) => readonly string[]
  readonly url: (port: number) => string
  /** Rejects until the server takes logins. */
  readonly logIn: (url: string) => Promise<void>
  /** Ends it in good order, whoever is connected. */
  readonly shutdownSignal: NodeJS.Signals
}

const READY_WITHIN_MS = 25_000
const STOP_WITHIN_MS = 30_000
const START_TRIES = 5

const started = new Set<DatabaseServer>()
process.on('exit', () => {
  for (const server of started) server.reap()
})

/** Starts a server and resolves when it takes logins. */
export async function startServer(recipe: ServerSpec, { port }: ServerOptions): Promise<DatabaseServer> {
  for (let tries = 1; ; tries++) {
    const server = new DatabaseServer(recipe, port ?? (await freePort()))
    try {
      await recipe.prepare(server.dir)
      await server.start()
      return server
    } catch (error) {
      await server.stop()
      // Somebody else may have taken the free port in the meantime.
      const portTaken = /address already in use/i.test(String(error))
      if (!portTaken || port !== undefined || tries === START_TRIES) throw error
    }
  }
}

/** One server. `pid` changes with a restart; port, address and data stay. */
export class DatabaseServer implements AsyncDisposable {
  readonly port: number
  /** With the name and the password of a user who may do everything. */
  readonly url: string
  readonly dir: string
  readonly #spec: ServerSpec
  #process: ChildProcess | undefined
  #guard: ChildProcess | undefined

  /** Use `startPostgres` and the like. */
  constructor(recipe: ServerSpec, port: number) {
    this.#spec = recipe
    this.port = port
    this.url = recipe.url(port)
    this.dir = mkdtempSync(join(tmpdir(), `holdfast-${recipe.name}-`))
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

  /** Starts it again after `kill`, with its data. */
  async start(): Promise<void> {
    if (this.running) throw new Error(`${this.#spec.name} is running already`)
    const { program, args, files } = this.#spec
    const child = launch({ program, args: args(this.dir, this.port), dir: this.dir, log: this.#log, files })
    this.#process = child
    const forget = () => {
      if (this.#process === child) this.#process = undefined
    }
    child.once('exit', forget)
    child.once('error', forget)
    await this.#untilReady()
  }

  /** Ends it for good, and removes its data, which nobody waits to see saved. */
  async stop(): Promise<void> {
    await this.kill()
    started.delete(this)
    rmSync(this.dir, { recursive: true, force: true })
  }

  /** Ends it in good order unless it is down, and starts it again with its data. */
  async restart(): Promise<void> {
    await this.#shutDown()
    await this.start()
  }

  /** `kill -9` for all its processes, as when the machine fails. The data stay for `start` or `restart`. */
  async kill(): Promise<void> {
    if (!this.running) return
    const gone = this.#exited()
    const pids = this.#freeze()
    signal(pids, 'SIGKILL')
    this.#stopGuard()
    await gone
    // What they share would keep the next one from starting.
    await eventually(() => !isAnyRunning(pids), `all processes of ${this.#spec.name} have ended`)
  }

  /** SIGSTOP for all its processes: connections stay open and nobody answers. */
  pause(): void {
    const pids = this.#freeze()
    if (this.#guard !== undefined) return
    // Should this process be killed, only the first of them would end. Its end closes the guard's input.
    const script = `read -r _; kill -KILL ${pids.join(' ')}`
    this.#guard = spawn('/bin/sh', ['-c', script], { stdio: ['pipe', 'ignore', 'ignore'] })
  }

  /** SIGCONT for all its processes. */
  resume(): void {
    this.#stopGuard()
    signal(processTree(this.pid), 'SIGCONT')
  }

  /** Kills it without waiting; for the end of the process. */
  reap(): void {
    if (this.running) signal(this.#freeze(), 'SIGKILL')
    rmSync(this.dir, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  get #log(): string {
    return join(this.dir, 'server.log')
  }

  /** The first process is stopped before the others are looked for: it starts no more of them. */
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
    const gone = this.#exited()
    this.resume()
    this.#process?.kill(this.#spec.shutdownSignal)
    const timer = setTimeout(() => void this.kill(), STOP_WITHIN_MS)
    await gone
    clearTimeout(timer)
  }

  async #exited(): Promise<void> {
    if (this.#process !== undefined) await once(this.#process, 'exit')
  }

  async #untilReady(): Promise<void> {
    const deadline = performance.now() + READY_WITHIN_MS
    let refusal: unknown
    while (this.running && performance.now() < deadline) {
      try {
        await this.#spec.logIn(this.url)
        return
      } catch (error) {
        refusal = error
        await sleep(10)
      }
    }
    const lines = readFileSync(this.#log, 'utf8').trimEnd().split('\n').slice(-15).join('\n')
    throw new Error(`${this.#spec.name} on port ${this.port} did not start:\n${lines}`, { cause: refusal })
  }
}
