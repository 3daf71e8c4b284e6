// Finds PostgreSQL, or downloads it into the cache folder without installing anything or starting a service.
// Needs only Node.js built-ins, and apt for the download.
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { downloadPackages, cached, checkRuns, isExecutable, pathFolders, writeWrapper } from './debian.mjs'

const PROGRAMS = ['initdb', 'postgres']
// Debian installs each version in a subfolder of this folder.
const VERSIONS_FOLDER = 'usr/lib/postgresql'
const ERROR_CONTEXT = {
  displayName: 'PostgreSQL',
  advice: 'install postgresql 13 or newer, or set HOLDFAST_POSTGRES=folder of initdb and postgres',
}

/**
 * Returns the folder of `initdb` and `postgres`, or undefined if they are not on this machine.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {string | undefined}
 */
export function findPostgres(env = process.env) {
  if (env.HOLDFAST_POSTGRES) return resolve(env.HOLDFAST_POSTGRES)
  return [...pathFolders(env), ...versionFolders('/'), cached('postgres', env)].find(hasAllPrograms)
}

/**
 * Like {@link findPostgres}, but downloads a missing PostgreSQL. Rejects with a one-line message.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensurePostgres(env = process.env) {
  const programFolder = findPostgres(env)
  if (programFolder === undefined) return downloadPostgres(cached('postgres', env))
  if (hasAllPrograms(programFolder)) return programFolder
  throw new Error(
    `HOLDFAST_POSTGRES=${programFolder} does not contain initdb and postgres; ${ERROR_CONTEXT.advice}`,
  )
}

function hasAllPrograms(folder) {
  return PROGRAMS.every((program) => isExecutable(join(folder, program)))
}

/** Lists the `bin` folders of the PostgreSQL versions in `root`, newest first. */
function versionFolders(root) {
  const folder = join(root, VERSIONS_FOLDER)
  const versions = existsSync(folder) ? readdirSync(folder).sort((a, b) => Number(b) - Number(a)) : []
  return versions.map((version) => join(folder, version, 'bin'))
}

export async function downloadPostgres(target, packages = ['postgresql']) {
  const prepareStagingFolder = (folder) => {
    const root = join(folder, 'root')
    deleteJitCompiler(root)
    const [programs = ''] = versionFolders(root)
    for (const program of PROGRAMS) writeWrapper(folder, join(programs, program).slice(root.length + 1))
    checkRuns(join(folder, 'postgres'), { ...ERROR_CONTEXT, pattern: /PostgreSQL/ })
  }
  await downloadPackages({
    ...ERROR_CONTEXT,
    packages,
    target,
    finish: prepareStagingFolder,
    isComplete: () => hasAllPrograms(target),
  })
  return target
}

/** Deletes LLVM, which is most of the download. The server needs it only if JIT compilation is on. */
function deleteJitCompiler(root) {
  for (const entry of readdirSync(root, { recursive: true })) {
    if (/libLLVM[^/]*$/.test(entry)) rmSync(join(root, entry), { force: true })
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  try {
    console.log(await ensurePostgres())
  } catch (error) {
    console.error(error.message)
    process.exitCode = 1
  }
}
