/** Formats the demo's output. Colours are used only on a terminal. */
import { styleText } from 'node:util'

function style(format: 'bold' | 'green' | 'red', text: string): string {
  return process.stdout.isTTY && process.stdout.hasColors() ? styleText(format, text) : text
}

/** Prints the title of a scene and its description. */
export function printHeading(title: string, ...description: readonly string[]): void {
  console.log(['', style('bold', title), '', ...description.map((line) => `  ${line}`), ''].join('\n'))
}

/** Prints a green or red result line, and returns `ok`. */
export function printVerdict(ok: boolean, text: string): boolean {
  console.log(`  ${ok ? style('green', `✓ ${text}`) : style('red', `✗ ${text}`)}`)
  return ok
}

/** The first line of an error's message. */
export function summarize(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  return message.replace(/:?\n.*/s, '')
}
