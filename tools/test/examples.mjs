// Runs the examples as a user does, with plain Node and the built package. Each gets a fresh server or SQLite file, and
// must exit by itself with code 0.
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { startPostgres } from '../../test/support/databases/postgres.ts'
import { startRedis } from '../../test/support/server.ts'
import { ensureDatabase } from '../servers/databases.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const EXAMPLES_FOLDER = join(root, 'examples')
const TIMEOUT_MS = 60_000

/**
 * Lists the example files in a folder, sorted by name.
 * @param {string} folder
 * @returns {readonly string[]}
 */
export function examplesIn(folder) {
  return readdirSync(folder)
    .filter((name) => /\.(ts|mjs|cjs|js)$/.test(name))
    .sort()
}

export const EXAMPLES = examplesIn(EXAMPLES_FOLDER)

/**
 * Whether an example runs on a database instead of Redis, which is the case if it reads DATABASE_URL.
 * @param {string} file
 * @param {string} [folder]
 * @returns {boolean}
 */
export function needsDatabase(file, folder = EXAMPLES_FOLDER) {
  return readFileSync(join(folder, file), 'utf8').includes('DATABASE_URL')
}

async function startDatabase() {
  await ensureDatabase('postgres')
  return startPostgres()
}

/**
 * Runs an example, and resolves with its exit code, its output and, on Redis, the keys that it leaves for good.
 * @param {string} file
 * @param {string} [folder]
 * @returns {Promise<{ readonly code: number | null, readonly output: string, readonly keys?: readonly string[] }>}
 */
export async function runExample(file, folder = EXAMPLES_FOLDER) {
  if (readFileSync(join(folder, file), 'utf8').includes("connect('sqlite:"))
    return runWithoutServer(join(folder, file))
  const usesDatabase = needsDatabase(file, folder)
  const server = await (usesDatabase ? startDatabase() : startRedis())
  try {
    const result = await run(join(folder, file), {
      [usesDatabase ? 'DATABASE_URL' : 'REDIS_URL']: server.url,
    })
    return usesDatabase ? result : { ...result, keys: await permanentKeysOf(server) }
  } finally {
    await server.stop()
  }
}

async function permanentKeysOf(server) {
  const keys = await server.send('KEYS', '*')
  const ttls = await Promise.all(keys.map((key) => server.send('TTL', key)))
  return keys.filter((_, index) => ttls[index] === -1)
}

/** Runs an example with a temporary working and home folder, where it can create its SQLite file. */
async function runWithoutServer(file) {
  const cwd = mkdtempSync(join(tmpdir(), 'holdfast-example-'))
  try {
    return await run(file, { HOME: cwd, USERPROFILE: cwd }, cwd)
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

function run(file, variables, cwd = root) {
  const env = { ...process.env, ...variables }
  const child = spawn(process.execPath, [file], { cwd, env })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const timer = setTimeout(() => {
    output += `killed: still running after ${TIMEOUT_MS / 1_000} s\n`
    child.kill('SIGKILL')
  }, TIMEOUT_MS)
  return new Promise((resolve) => {
    child.once('close', (code) => {
      clearTimeout(timer)
      resolve({ code, output })
    })
  })
}

async function main(filters) {
  const isSelected = (file) => filters.length === 0 || filters.some((filter) => file.includes(filter))
  for (const file of EXAMPLES.filter(isSelected)) {
    const { code, output } = await runExample(file)
    console.log(`${code === 0 ? 'ok    ' : 'FAILED'}  ${file}\n${output}`)
    if (code !== 0) process.exitCode = 1
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))
