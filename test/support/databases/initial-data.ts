/**
 * Initial data directories for database servers. Each is created once per executable, cached, and then
 * copied.
 */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
} from 'node:fs'
import { rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { cached } from '../../../tools/servers/debian.mjs'
import { launch, SERVER_USER } from './processes.ts'

/** The command that initializes a data directory. */
export interface InitCommand {
  readonly program: string
  /** `folder` contains `files` and an empty `data` directory for the command to fill. */
  readonly args: (folder: string) => readonly string[]
  /** Files that the command reads, by name. The file named `input` becomes its stdin. */
  readonly files: Readonly<Record<string, string>>
}

const copy = promisify(execFile)

/** Copies a freshly initialized data directory to `dir`/data. */
export async function copyInitialData(dir: string, command: InitCommand): Promise<void> {
  const { size, mtimeMs } = statSync(command.program)
  const inputs = [realpathSync(command.program), size, mtimeMs, command.args(''), command.files, SERVER_USER]
  const key = createHash('sha256').update(JSON.stringify(inputs)).digest('hex').slice(0, 12)
  const cachedDir = cached(`new-data-${key}`, process.env)
  if (!existsSync(cachedDir)) await initialize(cachedDir, command)
  // Preserve owner and permissions, which the servers check.
  await copy('cp', ['-Rp', cachedDir, join(dir, 'data')])
}

async function initialize(cachedDir: string, { program, args, files }: InitCommand): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-new-data-'))
  mkdirSync(dirname(cachedDir), { recursive: true })
  const work = mkdtempSync(join(dirname(cachedDir), '.new-data-'))
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
    mkdirSync(join(folder, 'data'))
    if (SERVER_USER !== undefined)
      for (const path of [folder, join(folder, 'data')]) chownSync(path, SERVER_USER, SERVER_USER)
    const log = join(folder, 'log')
    const input = 'input' in files ? join(folder, 'input') : undefined
    const [code] = (await once(launch({ program, args: args(folder), dir: folder, log, input }), 'exit')) as [
      number,
    ]
    if (code !== 0)
      throw new Error(
        `${program} failed to initialize a data directory:\n${readFileSync(log, 'utf8').slice(-2_000)}`,
      )
    await copy('cp', ['-Rp', join(folder, 'data'), join(work, 'data')])
    publish(join(work, 'data'), cachedDir)
  } finally {
    for (const path of [folder, work]) rmSync(path, { recursive: true, force: true })
  }
}

function publish(ready: string, cachedDir: string): void {
  try {
    renameSync(ready, cachedDir)
  } catch (error) {
    // Another process has cached an equivalent directory first.
    if (!existsSync(cachedDir)) throw error
  }
}
