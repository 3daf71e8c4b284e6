// Bundles the library in the parts of part-plan.mjs. esbuild can split ES modules only, and cannot read a part at a call that gives no
// promise, such as `new Holdfast(client)`.
//
// Each source is in one part, so an error that one part throws is an instance of the class that another one knows. A part puts what
// others need of it into the table `$shared`. It is given that table and does not require it: a test runner may have emptied its
// cache of modules since the import, and would make a second main part.
import { createHash } from 'node:crypto'
import { join, relative, sep } from 'node:path'
import { build } from 'esbuild'
import { MAIN, PARTS, planParts, SOURCES, withBases } from './part-plan.mjs'
import { withoutComments } from './without-comments.mjs'

/** The files of all parts. */
export const PART_FILES = Object.keys(PARTS).map((part) => `${part}.cjs`)

/** Gives the text of each part by the name of its file. `settings`: how esbuild is to work. */
export async function bundleInParts(settings) {
  const plan = planParts()
  const parts = Object.keys(PARTS)
  const texts = await Promise.all(parts.map((part) => bundlePart(part, plan, settings)))
  const digest = createHash('sha256').update(texts.join()).digest('hex').slice(0, 16)
  return new Map(parts.map((part, i) => [`${part}.cjs`, (part === MAIN ? asMain : asPart)(texts[i], digest)]))
}

async function bundlePart(part, plan, settings) {
  const { outputFiles } = await build({
    ...settings,
    absWorkingDir: SOURCES,
    stdin: { contents: entryOf(part, plan), resolveDir: SOURCES },
    plugins: [fromOtherParts(part, plan), withoutComments],
    write: false,
  })
  return outputFiles[0].text.replace(
    /\brequire\("later:([^"]+)"\)/g,
    (_, source) => `$later("${plan.partOf.get(source)}", "${source}")`,
  )
}

/** A module that puts into `$shared` what other parts import from this one. */
function entryOf(part, { crossings }) {
  const wanted = crossings.filter(({ owner }) => owner === part)
  const lines = [...new Set(wanted.map(({ source }) => source))].flatMap((source, i) => {
    const members = namesFrom(source, wanted).map((name) => `${name}: source${i}.${name}`)
    return [`import * as source${i} from './${source}.js'`, `$shared['${source}'] = { ${members} }`]
  })
  return [...(part === MAIN ? ["export * from './index.js'"] : []), ...lines].join('\n')
}

function namesFrom(source, crossings) {
  return [...new Set(crossings.filter((one) => one.source === source).flatMap(({ names }) => names))]
}

/** Names from a base become plain variables, which cost a call nothing. Those from any other part are looked up at each use. */
function fromOtherParts(part, { partOf, crossings }) {
  const taken = crossings.filter(({ user }) => user === part)
  return {
    name: 'other-parts',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
        const source = relative(SOURCES, join(resolveDir, path)).replaceAll(sep, '/').replace(/\.js$/, '')
        const owner = partOf.get(source)
        if (owner === part) return undefined
        if (withBases(part).includes(owner)) return { path: source, namespace: 'base' }
        return { path: `later:${source}`, external: true }
      })
      onLoad({ filter: /./, namespace: 'base' }, ({ path }) => ({
        contents: `export const { ${namesFrom(path, taken)} } = $shared['${path}']`,
      }))
    },
  }
}

/** The main part reads the others. Their files are named by literals, so that bundlers take them along. */
function asMain(code, digest) {
  const others = Object.entries(PARTS)
    .filter(([part]) => part !== MAIN)
    .map(([part, { base }]) => `"${part}": { base: "${base}", read: () => require("./${part}.cjs") }`)
  return `"use strict";
var $shared = {};
var $unread = { ${others} };
function $readPart(name) {
  if ($unread[name] === undefined) return;
  $readPart($unread[name].base);
  const part = $unread[name].read();
  if (part.digest !== "${digest}")
    throw new Error("The package holdfast was replaced after this program had imported it (" + name + ".cjs is of another version): start the program again");
  part.run($shared, $later);
  $unread[name] = undefined;
}
function $later(part, source) {
  return new Proxy({}, { get: (_, name) => ($readPart(part), $shared[source][name]) });
}
${code}`
}

/** The parentheses tell V8 that the function will run, which saves it from parsing the text twice. */
function asPart(code, digest) {
  return `"use strict";
exports.digest = "${digest}";
exports.run = (function ($shared, $later) {
${code}});
`
}
