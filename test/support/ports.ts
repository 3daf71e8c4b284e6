/** Free ports on this machine. */
import { createServer } from 'node:net'

// Stay below the ephemeral port range. Otherwise an outgoing connection could take the port of a restarting
// server, or a reconnecting client could connect to itself.
const LOWEST = 12_000
const HIGHEST = 31_999

const given = new Set<number>()

/** Returns an unused port that this process has not handed out before. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = LOWEST + Math.floor(Math.random() * (HIGHEST - LOWEST + 1))
    if (given.has(port) || !(await canListen(port))) continue
    given.add(port)
    return port
  }
}

function canListen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer()
    probe.once('error', () => {
      resolve(false)
    })
    probe.listen({ port, host: '127.0.0.1', exclusive: true }, () => {
      probe.close(() => {
        resolve(true)
      })
    })
  })
}
