/** Runs the program written for c80bc81 on plain Node, where `holdfast` is today's build. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import ts from 'typescript'
import { onTestFinished } from 'vitest'

export const SOURCE = readFileSync(join(import.meta.dirname, 'c80bc81.program.ts'), 'utf8')

/** A temporary folder inside the project, where `holdfast` resolves through the package's own `exports`. */
export function programFolder(): string {
  const cache = join(import.meta.dirname, '../../../.cache')
  mkdirSync(cache, { recursive: true })
  const folder = mkdtempSync(join(cache, 'program-'))
  onTestFinished(() => {
    rmSync(folder, { recursive: true, force: true })
  })
  return folder
}

/** Resolves to the names of the steps that ran. Rejects if one fails. */
export async function runProgram(url: string): Promise<readonly string[]> {
  const file = join(programFolder(), 'program.mjs')
  const compilerOptions = { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ES2022 }
  writeFileSync(file, ts.transpileModule(SOURCE, { compilerOptions }).outputText)
  const { stdout } = await promisify(execFile)(process.execPath, [file, url], { timeout: 100_000 })
  return stdout.trim().split('\n')
}
