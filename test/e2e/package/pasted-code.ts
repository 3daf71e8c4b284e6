/** Puts code blocks of the manual together, as a reader would, and runs them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { transformSync } from 'esbuild'
import { expect, onTestFinished } from 'vitest'
import { readPage } from '../../support/manual.ts'
import { root } from './consumer.ts'

export type Replacement = readonly [from: string | RegExp, to: string]

export const SERVICE = readPage('docs/shutdown.md').block('function runService')
export const HTTP_SERVER = readPage('docs/recipes/http-server.md').block('function runServer')

/** Returns the service's main program with one part, and without migrations. */
export function serviceOf(part: string): string {
  return replaceIn(SERVICE, [
    [/await migrateUnderLock.*/, ''],
    [/parts = .*/, `parts = [${part}]`],
  ])
}

/** Joins blocks into one module that imports each name once. What they declare, and do not define, must be global. */
export function paste(...blocks: readonly string[]): string {
  const imports = new Set<string>()
  const body = blocks
    .join('\n')
    .replaceAll(/^(declare|import type) .*/gm, '')
    .replaceAll(/^import \{ (.*) \} from (.*)/gm, (_, names: string, from: string) => {
      for (const name of names.split(', ')) imports.add(`import { ${name} } from ${from}`)
      return ''
    })
  return [...imports, body].join('\n')
}

/** Throws if a replacement changes nothing, so that an edit of a page cannot silently disable it. */
export function replaceIn(source: string, replacements: readonly Replacement[]): string {
  return replacements.reduce((code, [from, to]) => {
    const changed = code.replace(from, to)
    if (changed === code) throw new Error(`The code does not contain ${String(from)}`)
    return changed
  }, source)
}

interface PastedProgram {
  readonly ended: Promise<{ code: number | null; stdout: string; stderr: string }>
  readonly untilPrinted: (text: string) => Promise<void>
  readonly terminate: () => PastedProgram['ended']
}

/** Runs a module until the test ends. Inside the repository, `holdfast` resolves through the package's own `exports`. */
export function startPasted(source: string, env: NodeJS.ProcessEnv = {}): PastedProgram {
  const args = ['--input-type=module', '--eval', transformSync(source, { loader: 'ts' }).code]
  const child = spawn(process.execPath, args, { cwd: root, env: { ...process.env, ...env } })
  onTestFinished(() => void child.kill('SIGKILL'))
  const output = { stdout: '', stderr: '' }
  for (const stream of ['stdout', 'stderr'] as const)
    child[stream].on('data', (chunk: Buffer) => (output[stream] += String(chunk)))
  const ended = once(child, 'close').then(() => ({ code: child.exitCode, ...output }))
  return {
    ended,
    untilPrinted: (text) =>
      expect.poll(() => output.stdout + output.stderr, { timeout: 60_000 }).toContain(text),
    terminate() {
      child.kill('SIGTERM')
      return ended
    },
  }
}
