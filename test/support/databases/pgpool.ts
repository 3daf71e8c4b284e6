import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../ports.ts'
import { PASSWORD, binDirectoryOf, urlOf, USER } from './access.ts'
import { logIn } from './postgres.ts'
import { processTree } from './processes.ts'
import type { ReplicatedDatabase } from './replicated.ts'
import { type DatabaseServer, type ServerOptions, startServer } from './server.ts'

/** Starts Pgpool-II, which sends every statement that it takes for a read to the standby. */
export async function startPgpool(
  { primary, standby }: ReplicatedDatabase,
  options: ServerOptions = {},
): Promise<DatabaseServer> {
  const adminPort = await freePort()
  const spec = {
    name: 'pgpool',
    prepare: (dir: string) => {
      writeFileSync(join(dir, 'pool_passwd'), `${USER}:TEXT${PASSWORD}\n`)
      writeFileSync(join(dir, 'pcp.conf'), '')
    },
    program: join(binDirectoryOf('pgpool', undefined), 'pgpool'),
    args: (dir: string, port: number) => {
      const settings = {
        ...{ listen_addresses: '127.0.0.1', port, pcp_listen_addresses: '127.0.0.1', pcp_port: adminPort },
        ...{ socket_dir: dir, pcp_socket_dir: dir, logdir: dir, pid_file_name: join(dir, 'pid') },
        ...{ backend_clustering_mode: 'streaming_replication', load_balance_mode: 'on' },
        ...{ backend_hostname0: '127.0.0.1', backend_port0: primary.port, backend_weight0: 0 },
        ...{ backend_hostname1: '127.0.0.1', backend_port1: standby.port, backend_weight1: 1 },
        ...{ sr_check_user: USER, sr_check_password: PASSWORD, num_init_children: 48 },
        ...options.settings,
      }
      const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`)
      writeFileSync(join(dir, 'pgpool.conf'), lines.join(''))
      return ['--dont-detach', '-f', join(dir, 'pgpool.conf'), '-F', join(dir, 'pcp.conf')]
    },
    url: (port: number) => urlOf('postgres', port, 'postgres'),
    logIn,
    // The large segment exists for seconds before the first login, and a child adds a small one.
    whileStarting: (pid: number) => freeSegmentsOnExit([pid]),
    onReady: (_dir: string, pid: number) => freeSegmentsOnExit(processTree(pid)),
    shutdownSignal: 'SIGINT' as const,
    needsCleanShutdown: true,
  }
  return startServer(spec, options)
}

/** Makes the kernel free the server's System V memory segments when its last process ends, even by SIGKILL. */
function freeSegmentsOnExit(pids: readonly number[]): void {
  for (const id of new Set(pids.flatMap(segmentsOf))) spawnSync('ipcrm', ['-m', id])
}

function segmentsOf(pid: number): string[] {
  try {
    // A segment's id is listed as its inode.
    return readFileSync(`/proc/${pid}/maps`, 'utf8').match(/\d+(?= +\/SYSV)/g) ?? []
  } catch {
    // The process has exited, or this is not Linux.
    return []
  }
}
