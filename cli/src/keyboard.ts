import { isInForeground } from './running/terminal.ts'

/**
 * Maps Ctrl-C, Ctrl-Z and Ctrl-\ to their signals. A terminal in raw mode does not generate these signals, so
 * holdfast sends them itself.
 */
const SIGNAL_KEYS: Readonly<Record<string, NodeJS.Signals>> = {
  '\x03': 'SIGINT',
  '\x1a': 'SIGTSTP',
  '\x1c': 'SIGQUIT',
}

/** Calls `listener` for each key, without waiting for Enter. Returns a function that restores the terminal. */
export function onKey(listener: (key: string) => void): () => void {
  // A background process that reads the terminal would be stopped.
  if (!process.stdin.isTTY || !isInForeground()) return () => undefined
  const { stdin } = process
  const onData = (keys: string): void => {
    for (const key of keys) {
      const signal = SIGNAL_KEYS[key]
      if (signal === undefined) listener(key)
      else signalOwnProcessGroup(signal)
    }
  }
  // Ignore stdin errors. They mean that the terminal has closed, which also raises SIGHUP.
  stdin.on('error', () => undefined)
  stdin.setRawMode(true).setEncoding('utf8').on('data', onData)
  return () => stdin.off('data', onData).setRawMode(false).pause()
}

/**
 * Sends a signal to this process's whole group, as the terminal would. For SIGTSTP, `process.kill` returns
 * only after this process has been resumed.
 */
function signalOwnProcessGroup(signal: NodeJS.Signals): void {
  process.stdin.setRawMode(false)
  process.kill(0, signal)
  process.stdin.setRawMode(true)
}
