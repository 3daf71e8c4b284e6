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

const outputFolder = mkdtempSync(join(tmpdir(), 'holdfast-api-'))
try {
  const app = await Application.bootstrapWithPlugins({ out: outputFolder })
  const project = await app.convert()
  if (project === undefined) throw new Error('TypeDoc could not read the sources')
  app.validate(project)
  await app.generateOutputs(project)
  const [generatedPages, committedPages] = [pagesIn(outputFolder), pagesIn('docs/api')]
  const names = new Set([...generatedPages.keys(), ...committedPages.keys()])
  const stalePages = [...names].filter((name) => generatedPages.get(name) !== committedPages.get(name))
  if (stalePages.length > 0)
    console.log(`docs/api is stale (${stalePages.slice(0, 5).join(', ')}): run npm run docs`)
  if (stalePages.length > 0 || app.logger.hasErrors() || app.logger.hasWarnings()) process.exitCode = 1
} finally {
  rmSync(outputFolder, { recursive: true, force: true })
}
