/** Hands out free loopback ports, such that no two test processes get the same one. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { outside } from '../sim/core/simulation.ts'

// Stay below the ephemeral port range. Otherwise an outgoing connection could take the port of a restarting
// server, or a reconnecting client could connect to itself.
const LOWEST = 12_000
const BLOCK_SIZE = 50
const BLOCKS = 400

/**
 * Yields the unused ports of the blocks that this process can reserve. It reserves a block by listening on the
 * block's first port until it exits. Probing alone is not enough: a port also looks unused while its server
 * starts or restarts, and while a test relies on nothing listening there.
 */
async function* reservePorts(): AsyncGenerator<number, void> {
  // A random start keeps a process away from the ports of one that has just exited.
  const start = Math.floor(Math.random() * BLOCKS)
  for (let offset = 0; offset < BLOCKS; offset++) {
    const first = LOWEST + ((start + offset) % BLOCKS) * BLOCK_SIZE
    const reservation = await tryListen(first)
    if (reservation === undefined) continue
    reservation.unref()
    for (let port = first + 1; port < first + BLOCK_SIZE; port++) if (await isUnused(port)) yield port
  }
}

const ports = reservePorts()

/** Returns an unused port that neither this process nor another running one has been given before. */
export async function freePort(): Promise<number> {
  const next = await outside(() => ports.next())
  if (next.done === true) throw new Error('all ports for tests are in use')
  return next.value
}

async function isUnused(port: number): Promise<boolean> {
  const probe = await tryListen(port)
  if (probe === undefined) return false
  await once(probe.close(), 'close')
  return true
}

function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy())
  return once(server.listen({ port, host: '127.0.0.1', exclusive: true }), 'listening').then(
    () => server,
    () => undefined,
  )
}
