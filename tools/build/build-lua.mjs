// Generates src/stores/redis/scripts.ts from the Lua scripts, after checking each script against its header.
//
//   node tools/build/build-lua.mjs                    write the file
//   node tools/build/build-lua.mjs --root <folder>    use another repository root
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { checkChunk, parse, strip } from './lua/body.mjs'
import { emit } from './lua/emit.mjs'
import { readHeader } from './lua/header.mjs'

function readScript(folder, name, problems) {
  const path = `${folder}/${name}.lua`
  const report = (text, line) => problems.push(`lua/${name}.lua${line ? `:${line}` : ''}: ${text}`)
  const body = readFileSync(path, 'utf8')
  const header = readHeader(body, report)
  const sources = [...header.includes.map((include) => readInclude(folder, include, report)), body]
  if (!parse(body, report)) return undefined
  const includeLineCount = sources.length === 1 ? 0 : sources.slice(0, -1).join('\n').split('\n').length
  const reportInBody = (text, line) =>
    report(text, line && line > includeLineCount ? line - includeLineCount : undefined)
  const syntaxTree = parse(sources.join('\n'), report)
  if (!syntaxTree) return undefined
  checkChunk(syntaxTree, header, reportInBody)
  const strippedSources = sources.map(strip)
  return { ...header, name, source: strippedSources.join('\n'), texts: strippedSources }
}

function readInclude(folder, include, report) {
  const path = `${folder}/include/${include}.lua`
  if (!existsSync(path)) {
    report(`there is no include/${include}.lua`)
    return ''
  }
  const source = readFileSync(path, 'utf8')
  const reportInInclude = (text, line) => report(`include/${include}.lua: ${text}`, line)
  return parse(source, reportInInclude) ? source : ''
}

function readScripts(folder, problems) {
  const folders = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  const filePaths = folders
    .filter(({ name }) => name !== 'include')
    .flatMap(({ name }) => readdirSync(`${folder}/${name}`).map((file) => `${name}/${file}`))
  const scriptPaths = filePaths.filter((name) => name.endsWith('.lua')).sort()
  return scriptPaths.map((name) => readScript(folder, name.slice(0, -4), problems))
}

function fail(lines) {
  for (const line of lines) console.error(line)
  process.exit(1)
}

const { values: options } = parseArgs({ options: { root: { type: 'string' } } })
const storeFolder = `${options.root ?? fileURLToPath(new URL('../..', import.meta.url))}/src/stores/redis`
const problems = []
const scripts = readScripts(`${storeFolder}/lua`, problems)
if (problems.length > 0) fail(new Set(problems))

const outputFile = `${storeFolder}/scripts.ts`
const text = emit(scripts)
// Leave an up-to-date file alone, because tests may be reading it.
if (!existsSync(outputFile) || readFileSync(outputFile, 'utf8') !== text) writeFileSync(outputFile, text)
