import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { existsSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const PREFIX = `/dev/shm/holdfast-${randomUUID().slice(0, 8)}-`
let isGuarded = false

/** Creates a folder on a tmpfs if there is one, because an fsync on a busy disk would stall all tests in this process. */
export function makeTmpfsFolder(): string {
  if (!existsSync('/dev/shm')) return mkdtempSync(join(tmpdir(), 'holdfast-'))
  if (!isGuarded) {
    // A signal skips this process's cleanup. The guard then reads EOF and frees the memory.
    const script = `read -r _; rm -rf ${PREFIX}*`
    spawn('/bin/sh', ['-c', script], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] }).unref()
    isGuarded = true
  }
  return mkdtempSync(PREFIX)
}
