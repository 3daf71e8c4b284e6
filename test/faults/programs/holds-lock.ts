/**
 * Holds a lock without any error listener. Arguments: port, watchdog timeout in ms.
 * SIGUSR2 prints `held`. SIGHUP blocks the event loop for two timeouts and then prints `held`.
 * SIGTERM releases the lock and exits.
 */
import { Redis } from 'ioredis'
import { Holdfast } from '../../../src/index.js'

const [port, timeout] = process.argv.slice(2).map(Number)
const client = new Redis({ port: port ?? 0, host: '127.0.0.1', disconnectTimeout: 100 })
const holdfast = new Holdfast(client, { lockWatchdogTimeout: timeout, commandTimeout: 300 })
const keepAlive = setInterval(() => undefined, 60_000)

const lease = await holdfast.lock('orders:42').acquire()

function printHeld(): void {
  console.log(`held ${String(lease.held)}`)
}

async function end(): Promise<void> {
  console.log(`release ${await lease.release()}`)
  clearInterval(keepAlive)
  await holdfast.close()
  client.disconnect()
}

process.on('SIGUSR2', printHeld)
process.on('SIGHUP', () => {
  const until = performance.now() + 2 * (timeout ?? 0)
  while (performance.now() < until);
  printHeld()
})
process.on('SIGTERM', () => void end())
console.log(lease.owner)
console.log('holding')
