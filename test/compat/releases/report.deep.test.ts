/** Detects edits to the API reports by regenerating each from the sources of its release. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { apiReport } from '../../../tools/check/api-report.mjs'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { API_REPORTS } from './api-reports.js'

const COMPILER = createRequire(import.meta.url).resolve('typescript/bin/tsc')

test.for([
  { commit: 'c336cac', project: 'tsconfig.esm.json' },
  { commit: 'c80bc81', project: 'tsconfig.build.json' },
  { commit: '6cf754c3', project: 'tsconfig.build.json' },
  { commit: 'e1316e93', project: 'tsconfig.build.json' },
])(
  'the stored API reports of release $commit match the sources of that release',
  { timeout: 300_000 },
  ({ commit, project }) => {
    const release = ensureRelease(commit)
    const output = mkdtempSync(join(release, 'declarations-'))
    onTestFinished(() => {
      rmSync(output, { recursive: true, force: true })
    })
    const args = [COMPILER, '-p', project, '--emitDeclarationOnly', '--noCheck', '--outDir', output]
    const { status, stdout } = spawnSync(process.execPath, args, { cwd: release, encoding: 'utf8' })
    expect(status, stdout).toBe(0)
    for (const { file, entry } of API_REPORTS.filter((report) => report.commit === commit)) {
      // The release's build adds this directive to the compiler's output.
      const recorded = readFileSync(join(import.meta.dirname, file), 'utf8').replace(
        /^\/{3} <reference lib.*\n\n/m,
        '',
      )
      expect(apiReport(join(output, entry)), file).toBe(recorded)
    }
  },
)
