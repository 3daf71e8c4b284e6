// Fails if the doc comments have errors, or if docs/api differs from what `npm run docs` would write.
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Application } from 'typedoc'

/** @param {string} folder */
function pagesIn(folder) {
  const names = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : []
  const pages = names.filter((name) => name.endsWith('.md'))
  return new Map(pages.map((name) => [name, readFileSync(join(folder, name), 'utf8')]))
}

const out = mkdtempSync(join(tmpdir(), 'holdfast-api-'))
try {
  const app = await Application.bootstrapWithPlugins({ out })
  const project = await app.convert()
  if (project === undefined) throw new Error('TypeDoc could not read the sources')
  app.validate(project)
  await app.generateOutputs(project)
  const [fresh, committed] = [pagesIn(out), pagesIn('docs/api')]
  const names = new Set([...fresh.keys(), ...committed.keys()])
  const stale = [...names].filter((name) => fresh.get(name) !== committed.get(name))
  if (stale.length > 0) console.log(`docs/api is stale (${stale.slice(0, 5).join(', ')}): run npm run docs`)
  if (stale.length > 0 || app.logger.hasErrors() || app.logger.hasWarnings()) process.exitCode = 1
} finally {
  rmSync(out, { recursive: true, force: true })
}
