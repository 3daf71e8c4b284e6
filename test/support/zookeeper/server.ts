import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { findZookeeper } from '../../../tools/servers/zookeeper.mjs'
import { type DatabaseServer, type ServerSpec, type ServerOptions, startServer } from '../databases/server.js'
import { writeForServer } from './files.js'

export interface ZookeeperOptions extends ServerOptions {
  /** Another version than the usual one, as `tools/servers/zookeeper.mjs` names it. */
  readonly version?: string | undefined
  /** Properties of Java by name: some settings are read from nowhere else. */
  readonly properties?: Readonly<Record<string, string | number>> | undefined
}

/** For a server that runs for seconds: most of what Java compiles in the thorough way would never pay. */
const QUICK_START = ['-Xmx192m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-XX:-UsePerfData']
/** A session ends after 2 to 20 ticks without a word: 400 ms to 60 s here, and so the usual 30 s are given as asked. */
const DEFAULTS = { tickTime: 200, maxSessionTimeout: 60_000, 'admin.enableServer': 'false' }
const UNRESTRICTED = { maxClientCnxns: 0, '4lw.commands.whitelist': '*' }

/** Starts a single ZooKeeper and resolves when it takes sessions. */
export function startZookeeper(options: ZookeeperOptions = {}): Promise<DatabaseServer> {
  return startServer(zookeeperSpec(options), options)
}

/** How a server is started. `members`: the settings and the number of one of several. */
export function zookeeperSpec(
  { version, settings, properties = {} }: ZookeeperOptions,
  member?: { readonly id: number; readonly settings: Readonly<Record<string, string | number>> },
): ServerSpec {
  const files = libDirectoryOf(version)
  const given = Object.entries(properties).map(([name, value]) => `-D${name}=${value}`)
  return {
    name: 'zookeeper',
    files,
    program: findJava(process.env),
    prepare: (dir) => {
      if (member !== undefined) writeForServer(join(dir, 'data', 'myid'), String(member.id))
    },
    args: (dir, port) => {
      const place = { dataDir: join(dir, 'data'), clientPort: port, clientPortAddress: '127.0.0.1' }
      const lines = Object.entries({
        ...DEFAULTS,
        ...UNRESTRICTED,
        ...place,
        ...member?.settings,
        ...settings,
      })
      writeForServer(join(dir, 'zoo.cfg'), lines.map(([name, value]) => `${name}=${value}\n`).join(''))
      const main = 'org.apache.zookeeper.server.quorum.QuorumPeerMain'
      return [...QUICK_START, ...given, '-cp', join(files, '*'), main, join(dir, 'zoo.cfg')]
    },
    url: (port) => `zookeeper://127.0.0.1:${port}`,
    logIn: async (url) => {
      await modeOf(Number(new URL(url).port))
    },
    shutdownSignal: 'SIGTERM',
  }
}

/** What a server is now. Rejects where it does not serve. */
export async function modeOf(port: number): Promise<'standalone' | 'leader' | 'follower'> {
  const answer = await fourLetterCommand(port, 'srvr')
  const mode = /^Mode: (standalone|leader|follower)$/m.exec(answer)?.[1]
  if (mode === undefined) throw new Error(`it does not serve: ${answer}`)
  return mode as 'standalone' | 'leader' | 'follower'
}

/** Asks one of the questions of four letters that operators have, such as `dump` for the sessions and their nodes. */
export function fourLetterCommand(port: number, question: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const pieces: Buffer[] = []
    const socket = connect(port, '127.0.0.1', () => socket.write(question))
    socket.setTimeout(2_000, () => socket.destroy(new Error(`no answer to ${question}`)))
    socket.on('data', (piece: Buffer) => pieces.push(piece))
    socket.once('error', reject)
    socket.once('close', () => resolve(Buffer.concat(pieces).toString()))
  })
}

function libDirectoryOf(version: string | undefined): string {
  const found = findZookeeper(version)
  if (found !== undefined) return found
  throw new Error(
    `no ZooKeeper ${version ?? ''} here: run \`node tools/servers/zookeeper.mjs ${version ?? ''}\``,
  )
}

/** The program of Java that there is. */
export function findJava({ JAVA_HOME, PATH = '' }: NodeJS.ProcessEnv): string {
  const folders = JAVA_HOME === undefined ? PATH.split(':') : [join(JAVA_HOME, 'bin')]
  const found = folders.map((folder) => join(folder, 'java')).find((path) => existsSync(path))
  if (found === undefined) throw new Error('there is no Java')
  return found
}
