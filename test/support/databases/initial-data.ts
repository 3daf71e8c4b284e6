/** The data of a new database server: made once for each program, kept in the cache folder, and copied. */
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
import { launch, SERVER_USER } from './processes.js'

/** How a program makes them. */
export interface InitCommand {
  readonly program: string
  /** `folder` has the files, and an empty folder `data` to be filled. */
  readonly args: (folder: string) => readonly string[]
  /** Files that the program reads, by name. That of the name `input` is its input. */
  readonly files: Readonly<Record<string, string>>
}

const copy = promisify(execFile)

/** Puts the data of a new server into `dir`/data. */
export async function copyInitialData(dir: string, making: InitCommand): Promise<void> {
  const { size, mtimeMs } = statSync(making.program)
  const what = [realpathSync(making.program), size, mtimeMs, making.args(''), making.files, SERVER_USER]
  const key = createHash('sha256').update(JSON.stringify(what)).digest('hex').slice(0, 12)
  const kept = cached(`new-data-${key}`, process.env)
  if (!existsSync(kept)) await initialize(kept, making)
  // With the owner and the rights, which servers insist on.
  await copy('cp', ['-Rp', kept, join(dir, 'data')])
}

async function initialize(kept: string, { program, args, files }: InitCommand): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-new-data-'))
  mkdirSync(dirname(kept), { recursive: true })
  const work = mkdtempSync(join(dirname(kept), '.new-data-'))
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
    if (code !== 0) throw new Error(`${program} made no data:\n${readFileSync(log, 'utf8').slice(-2_000)}`)
    await copy('cp', ['-Rp', join(folder, 'data'), join(work, 'data')])
    publish(join(work, 'data'), kept)
  } finally {
    for (const path of [folder, work]) rmSync(path, { recursive: true, force: true })
  }
}

function publish(ready: string, kept: string): void {
  try {
    renameSync(ready, kept)
  } catch (error) {
    // Somebody else was faster, and theirs is as good.
    if (!existsSync(kept)) throw error
  }
}
