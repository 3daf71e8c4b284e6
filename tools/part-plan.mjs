// Says which source file goes into which part of the package. A part is a file that only those programs read which use it.
import { posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { textOf } from './without-comments.mjs'

/** The part that every program reads. */
export const MAIN = 'holdfast'
const CLIENTS = 'engine/redis/clients'

/**
 * A part is read, after its `base`, when a name from one of its `entries` is first used. What the entries import goes with them,
 * and what several parts import goes into the nearest base that they have in common.
 *
 * Whatever takes, renews, releases or loses a lock must be read by the time a `Holdfast` is made, since a deploy may replace the
 * files afterwards. `lease/`, `locks/` and `synchronizers/` stay in the main part: they know their own stack frames by its file.
 */
export const PARTS = {
  [MAIN]: { entries: ['index'] },

  redis: { base: MAIN, entries: ['stores/on-redis', 'engine/redis/scripts'] },
  ioredis: {
    base: 'redis',
    entries: [`${CLIENTS}/ioredis/ioredis`, `${CLIENTS}/ioredis/ioredis-subscriber`],
  },
  'node-redis': {
    base: 'redis',
    entries: [`${CLIENTS}/node-redis/node-redis`, `${CLIENTS}/node-redis/node-redis-subscriber`],
  },
  connect: { base: 'redis', entries: [`${CLIENTS}/connect`] },
  // Its links use the small client with which `connect` asks a server why it refuses.
  glide: { base: 'connect', entries: [`${CLIENTS}/glide/glide`] },

  // The other stores run the model, as the store in memory does.
  memory: { base: MAIN, entries: ['stores/in-memory'] },
  databases: {
    base: 'memory',
    entries: ['stores/on-database', 'engine/sql/clients/detect', 'engine/sql/clients/connect'],
  },
  zookeeper: { base: 'memory', entries: ['stores/on-zookeeper'] },

  watch: { base: MAIN, entries: ['watch/watch', 'watch/watch-options'] },
  doctor: { base: MAIN, entries: ['doctor/doctor', 'doctor/doctor-options'] },
  'doctor-redis': { base: 'redis', entries: ['engine/redis/doctor/examine'] },
  'doctor-databases': { base: 'doctor', entries: ['doctor/databases/judge-database'] },
  'doctor-zookeeper': { base: 'doctor', entries: ['doctor/zookeeper/judge-ensemble'] },
}

/** Sources are named by their path in this folder, without an ending. */
export const SOURCES = fileURLToPath(new URL('../src/', import.meta.url))

/** A part and all that are read before it, the nearest first. */
export function withBases(part) {
  return part === undefined ? [] : [part, ...withBases(PARTS[part].base)]
}

/** Gives the part of each source, and the imports that lead from one part into another. */
export function planParts() {
  const entries = new Map(
    Object.entries(PARTS).flatMap(([part, { entries }]) => entries.map((source) => [source, part])),
  )
  const partOf = new Map()
  const imports = new Map()
  const place = (source, user) => {
    const before = partOf.get(source)
    const part = entries.get(source) ?? commonBase(user, before ?? user)
    if (part === before) return
    partOf.set(source, part)
    if (before === undefined) imports.set(source, importsOf(source))
    for (const imported of imports.get(source)) place(imported.source, part)
  }
  for (const [source, part] of entries) place(source, part)
  const all = [...imports].flatMap(([importer, list]) =>
    list.map((one) => ({ ...one, user: partOf.get(importer), owner: partOf.get(one.source) })),
  )
  return { partOf, crossings: all.filter(({ user, owner }) => user !== owner) }
}

function commonBase(one, other) {
  return withBases(one).find((part) => withBases(other).includes(part))
}

/** The sources that a source imports at run time, each with the names that it takes. */
function importsOf(importer) {
  return statementsOf(importer)
    .filter(({ moduleSpecifier }) => moduleSpecifier?.text.startsWith('.'))
    .map(({ moduleSpecifier, importClause, exportClause }) => {
      const source = posix.join(importer, '..', moduleSpecifier.text).replace(/\.js$/, '')
      const listed = (importClause?.namedBindings ?? exportClause)?.elements
      const names = listed?.map(({ propertyName, name }) => (propertyName ?? name).text)
      return { source, names: names ?? exportsOf(source) }
    })
}

function exportsOf(source) {
  return statementsOf(source)
    .flatMap((statement) => {
      const exported = statement.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword)
      if (exported) return statement.declarationList?.declarations ?? [statement]
      return statement.exportClause?.elements ?? []
    })
    .map(({ name }) => name.text)
}

function statementsOf(source) {
  return ts.createSourceFile(source, textOf(`${SOURCES}${source}.ts`), ts.ScriptTarget.ESNext).statements
}
