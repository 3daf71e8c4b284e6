/** Cleans up the socket file that valkey-glide leaves behind. */
import { readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Removes the socket files of a process that used valkey-glide. */
export function removeGlideSocket(pid: number): void {
  const own = `glide-socket-${String(pid)}-`
  for (const file of readdirSync(tmpdir()))
    if (file.startsWith(own)) rmSync(join(tmpdir(), file), { force: true })
}
