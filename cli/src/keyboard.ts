import { isInForeground } from './running/terminal.js'

/** The signals for Ctrl-C, Ctrl-Z and Ctrl-\. In raw mode the terminal does not send them, so this program does. */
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
      else signalForeground(signal)
    }
  }
  // Ignore stdin errors. They mean that the terminal has closed, which also raises SIGHUP.
  stdin.on('error', () => undefined)
  stdin.setRawMode(true).setEncoding('utf8').on('data', onData)
  return () => stdin.off('data', onData).setRawMode(false).pause()
}

/** Signals the whole process group, as the terminal would. After SIGTSTP, `kill` returns once we are resumed. */
function signalForeground(signal: NodeJS.Signals): void {
  process.stdin.setRawMode(false)
  process.kill(0, signal)
  process.stdin.setRawMode(true)
}
