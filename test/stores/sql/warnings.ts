import { onTestFinished } from 'vitest'

/** Collects the messages of process warnings with this code, until the test ends. */
export function collectWarnings(code: string): readonly string[] {
  const messages: string[] = []
  const listener = (warning: Error & { code?: string }) => {
    if (warning.code === code) messages.push(warning.message)
  }
  process.on('warning', listener)
  onTestFinished(() => void process.off('warning', listener))
  return messages
}
