/** A ZooKeeper that starts from a prepared snapshot. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { startServer, type DatabaseServer } from '../databases/server.ts'
import { writeForServer } from './files.ts'
import { zookeeperSpec } from './server.ts'

const PROGRAM = fileURLToPath(new URL('Seed.java', import.meta.url))

/** `nodes` are described in `Seed.java`. Parents come first. */
export function startSeeded(nodes: readonly string[]): Promise<DatabaseServer> {
  const spec = zookeeperSpec({ properties: { 'zookeeper.forceSync': 'no' } })
  const prepare = async (dir: string): Promise<void> => {
    const snapshot = join(dir, 'data', 'version-2', 'snapshot.1')
    // Creates the folders and the file with the server's user as their owner.
    writeForServer(join(dir, 'data', 'myid'), '1')
    writeForServer(snapshot, '')
    const java = ['-XX:TieredStopAtLevel=1', '-cp', join(spec.files ?? '', '*'), PROGRAM]
    await promisify(execFile)(spec.program, [...java, snapshot, ...nodes])
  }
  return startServer({ ...spec, prepare }, {})
}
