// Runs the contracts, and the tests of how each client is used, over the oldest and the newest release of every major version
// of every client that package.json allows.
// `node tools/test/clients.mjs [oldest | newest]` runs one half. The clients come from npm into the cache folder.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cached } from '../servers/debian.mjs'
import { Tally } from './tally.mjs'
import { runVitest } from './vitest.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const { peerDependencies, devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
/** Targets in test/contract/bindings.ts. */
const CLIENTS = ['ioredis5', 'ioredis6', 'node-redis5', 'node-redis6', 'glide']
const bindingsOf = (suite) => CLIENTS.map((client) => `test/stores/redis/${client}/${suite}.`)
const COMMON = [...bindingsOf('contract'), ...bindingsOf('adapter'), 'test/contract/related-clients.']
/** What is run on the releases of each end. Other tests of the clients use, or hide, what the oldest ones do not have. */
const FILES = {
  oldest: [...COMMON, 'test/stores/redis/clients/connecting.'],
  newest: [...COMMON, ...bindingsOf('no-connection'), 'test/stores/redis/clients/'],
}
const ENDS = Object.keys(FILES)
const GLIDE = '@valkey/valkey-glide'

function npm(args, cwd = root) {
  return execFileSync('npm', args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })
}

function majorOf(version) {
  return Number(/\d+/.exec(version)?.[0])
}

/** The releases of a package that fit, by major version, in their order. */
function releasesOf(name) {
  const found = JSON.parse(npm(['view', `${name}@${peerDependencies[name]}`, 'version', '--json']))
  const byMajor = new Map()
  const releases = [found].flat().filter((text) => !text.includes('-'))
  for (const version of releases.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))) {
    const major = majorOf(version)
    byMajor.set(major, [...(byMajor.get(major) ?? []), version])
  }
  return byMajor
}

/** Under which name tests import a major version: the newest has its own, the others that of an alias. */
function importedAs(name, major) {
  return majorOf(devDependencies[name]) === major ? name : `${name}${String(major)}`
}

/** The folder of an installed release. */
function install(name, version) {
  const target = cached(`clients/${name.replace('/', '-')}-${version}`, process.env)
  const folder = join(target, 'node_modules', name)
  if (existsSync(folder)) return folder
  mkdirSync(dirname(target), { recursive: true })
  const work = mkdtempSync(join(dirname(target), '.install-'))
  try {
    writeFileSync(join(work, 'package.json'), '{ "private": true }\n')
    npm(['install', `${name}@${version}`, '--no-audit', '--no-fund', '--loglevel=error'], work)
    rmSync(target, { recursive: true, force: true })
    renameSync(work, target)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
  return folder
}

/** What tests are to import in place of the development dependencies. */
function clientsAt(end) {
  const folders = {}
  for (const name of Object.keys(peerDependencies)) {
    for (const [major, versions] of releasesOf(name)) {
      const version = end === 'oldest' ? versions[0] : versions.at(-1)
      folders[importedAs(name, major)] = install(name, version)
      console.log(`${name} ${version}`)
    }
  }
  return folders
}

/**
 * Leaves out what the oldest releases of valkey-glide cannot do: they trust no authority of one's own, and always ask for
 * INFO, which the user of the secure deployment may not.
 */
function withoutSecureGlide(folder) {
  if (createRequire(import.meta.url)(folder).NodeDiscoveryMode !== undefined) return []
  tally.leaveOut('valkey-glide with TLS and a user of few rights', 'its oldest release cannot do that')
  return ['-t', '^(?!secure, over valkey-glide)']
}

const [only] = process.argv.slice(2)
if (only !== undefined && !ENDS.includes(only)) {
  console.error(`usage: npm run test:clients -- [${ENDS.join(' | ')}]`)
  process.exit(2)
}
const tally = new Tally()
for (const end of only === undefined ? ENDS : [only]) {
  console.log(`\n== the ${end} releases`)
  const folders = clientsAt(end)
  const args = ['--project', 'holdfast', ...FILES[end], ...withoutSecureGlide(folders[GLIDE])]
  tally.add(await runVitest(args, { HOLDFAST_CLIENTS: JSON.stringify(folders) }))
}
console.log(`\n${tally.summary().join('\n')}`)
if (!tally.isGreen) process.exitCode = 1
