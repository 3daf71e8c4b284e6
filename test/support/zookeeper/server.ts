import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { findZookeeper } from '../../../tools/servers/zookeeper.mjs'
import { type DatabaseServer, type ServerSpec, type ServerOptions, startServer } from '../databases/server.ts'
import { writeForServer } from './files.ts'

export interface ZookeeperOptions extends ServerOptions {
  /** A non-default version, as named in `tools/servers/zookeeper.mjs`. */
  readonly version?: string | undefined
  /** Java system properties, which are the only way to set some options. */
  readonly properties?: Readonly<Record<string, string | number>> | undefined
}

/** JVM options for a short-lived server, where optimizing compilation would not pay off. */
const QUICK_START = ['-Xmx192m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-XX:-UsePerfData']
/**
 * Allows session timeouts from 400 ms (2 ticks) to 60 s, so that the default of 30 s is granted unchanged.
 */
const DEFAULTS = { tickTime: 200, maxSessionTimeout: 60_000, 'admin.enableServer': 'false' }
const UNRESTRICTED = { maxClientCnxns: 0, '4lw.commands.whitelist': '*' }

/** Starts a standalone ZooKeeper and resolves once it accepts sessions. */
export function startZookeeper(options: ZookeeperOptions = {}): Promise<DatabaseServer> {
  return startServer(zookeeperSpec(options), options)
}

/**
 * Describes how to run a ZooKeeper server. For an ensemble, `member` gives the server's id and extra
 * settings.
 */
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
      const location = { dataDir: join(dir, 'data'), clientPort: port, clientPortAddress: '127.0.0.1' }
      const lines = Object.entries({
        ...DEFAULTS,
        ...UNRESTRICTED,
        ...location,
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

/** Returns the server's current role. Rejects if the server is not serving requests. */
export async function modeOf(port: number): Promise<'standalone' | 'leader' | 'follower'> {
  const answer = await fourLetterCommand(port, 'srvr')
  const mode = /^Mode: (standalone|leader|follower)$/m.exec(answer)?.[1]
  if (mode === undefined) throw new Error(`ZooKeeper is not serving requests: ${answer}`)
  return mode as 'standalone' | 'leader' | 'follower'
}

/** Sends a four-letter admin command, such as `dump`, which lists sessions and their ephemeral nodes. */
export function fourLetterCommand(port: number, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    const socket = connect(port, '127.0.0.1', () => socket.write(command))
    socket.setTimeout(2_000, () => socket.destroy(new Error(`no answer to ${command}`)))
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    socket.once('error', reject)
    socket.once('close', () => resolve(Buffer.concat(chunks).toString()))
  })
}

function libDirectoryOf(version: string | undefined): string {
  const found = findZookeeper(version)
  if (found !== undefined) return found
  throw new Error(
    `no ZooKeeper ${version ?? ''} here: run \`node tools/servers/zookeeper.mjs ${version ?? ''}\``,
  )
}

/** Returns the path of `java`, from JAVA_HOME or else PATH. */
export function findJava({ JAVA_HOME, PATH = '' }: NodeJS.ProcessEnv): string {
  const folders = JAVA_HOME === undefined ? PATH.split(':') : [join(JAVA_HOME, 'bin')]
  const found = folders.map((folder) => join(folder, 'java')).find((path) => existsSync(path))
  if (found === undefined) throw new Error('there is no Java')
  return found
}
