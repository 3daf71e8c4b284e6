// Installs better-sqlite3 into the cache folder. It is not a development dependency, because version 12 may need a
// compiler and version 13 needs Node 22. `node tools/servers/better-sqlite3.mjs 13` prints the package's folder.
import { execFile } from 'node:child_process'
import { existsSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { cached, createWorkFolder, moveIntoPlace } from './debian.mjs'
import { npmEnv } from './runtimes.mjs'

/** Version 13 contains its add-ons. Version 12 is compiled for this Node, with the headers beside its executable. */
const RELEASES = {
  12: { version: '12.11.1', abi: process.versions.modules, flags: [] },
  13: { version: '13.2.0', abi: 'any', flags: ['--ignore-scripts'] },
}
const BUILD_ENV = {
  npm_config_build_from_source: 'true',
  npm_config_nodedir: join(realpathSync(process.execPath), '../..'),
}

/**
 * Resolves to the folder of the package, installing it if necessary.
 * @param {12 | 13} major
 * @returns {Promise<string>}
 */
export async function ensureBetterSqlite3(major) {
  const { version, abi, flags } = RELEASES[major]
  const target = cached(`better-sqlite3-${version}-${abi}`, process.env)
  const folder = join(target, 'node_modules/better-sqlite3')
  if (existsSync(folder)) return folder
  const errorContext = { displayName: 'better-sqlite3', advice: 'set HOLDFAST_CACHE to a writable folder' }
  const workFolder = createWorkFolder(dirname(target), errorContext)
  try {
    // npm 12 runs no install script unless the project allows it.
    writeFileSync(join(workFolder, 'package.json'), '{ "allowScripts": { "better-sqlite3": true } }')
    const args = [
      'install',
      `better-sqlite3@${version}`,
      '--prefix',
      workFolder,
      '--no-audit',
      '--no-fund',
      ...flags,
    ]
    await promisify(execFile)('npm', args, { env: { ...npmEnv(), ...BUILD_ENV } })
    moveIntoPlace(workFolder, target, () => existsSync(folder))
  } finally {
    rmSync(workFolder, { recursive: true, force: true })
  }
  return folder
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  for (const major of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(RELEASES))
    console.log(await ensureBetterSqlite3(major))
