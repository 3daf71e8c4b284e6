/** Replaces the defaults of Node that do not suit a wrapper around other commands. Imported before all other code. */
// This import comes first, because Node opens descriptors of its own when a terminal stream is created.
import './running/descriptors.js'
import { writeSync } from 'node:fs'
import { Writable } from 'node:stream'
import { isatty } from 'node:tty'
import { enableCompileCache } from './compile-cache.js'
import { codeOfSignal } from './exit.js'
import { INTERRUPT_SIGNALS } from './interruptible.js'
import { log } from './output/print.js'
import { FORWARDED_SIGNALS } from './running/protocol.js'

const FULL_PIPE_RETRY_MS = 5

/**
 * Replaces stdout or stderr with a blocking stream. Node's own stream sets O_NONBLOCK on a pipe, and all
 * processes that write to the pipe share that flag, so their writes would fail with EAGAIN. The property
 * itself is replaced because Node and the client libraries also use `process.stderr`.
 */
function useBlockingWrites(name: 'stdout' | 'stderr', fd: number): void {
  if (isatty(fd)) return
  const stream = new Writable({
    write(chunk: Buffer, _encoding, done) {
      try {
        for (let offset = 0; offset < chunk.length;) offset += writeSome(fd, chunk, offset)
      } catch (error) {
        done(error as Error)
        return
      }
      done()
    },
  })
  Object.defineProperty(process, name, { value: Object.assign(stream, { fd, isTTY: false }) })
}

function writeSome(fd: number, chunk: Buffer, offset: number): number {
  try {
    return writeSync(fd, chunk, offset)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
    // The pipe is full, and another program has made it non-blocking.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_RETRY_MS)
    return 0
  }
}

/** Prints a warning as an ordinary message, with the library's advice translated to the command line. */
function printWarning({ message }: Error): void {
  log(
    message
      .replace('given in the permits option', 'given in --permits')
      .replace(/call set\((\d+)\)(?= to change the total)/, 'run "holdfast semaphore set <name> $1"'),
  )
}

// Remove the signal handlers of modules that were preloaded through NODE_OPTIONS, which is meant for the
// wrapped command. Such a handler could exit before the lock is released.
for (const signal of FORWARDED_SIGNALS) process.removeAllListeners(signal)
// Close our inspector, because the command inherits `--inspect` and needs the port.
if (process.features.inspector && process.env['NODE_OPTIONS']?.includes('--inspect') === true)
  process.getBuiltinModule('node:inspector').close()

// Without a listener, USR1 opens Node's debugger and USR2 (often "reload") kills a process that is still waiting for the lock.
for (const signal of ['SIGUSR1', 'SIGUSR2']) process.on(signal, () => undefined)

// The kernel does not apply default signal actions to PID 1, so exit explicitly.
if (process.pid === 1)
  for (const signal of INTERRUPT_SIGNALS)
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(codeOfSignal(signal))
    })

useBlockingWrites('stdout', 1)
useBlockingWrites('stderr', 2)
// Keep the command running if stderr is closed.
process.stderr.on('error', () => undefined)
// Exit as on SIGPIPE when a reader such as `head` closes the pipe.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error
  process.exit(codeOfSignal('SIGPIPE'))
})

// Replace Node's warning printer. With --no-warnings there is none, and warnings stay off.
if (process.listenerCount('warning') > 0) process.removeAllListeners('warning').on('warning', printWarning)

enableCompileCache()
