import { chownSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { SERVER_USER } from '../databases/processes.ts'

/** Writes a file, and makes the server's user the owner of the file and its directory. */
export function writeForServer(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  if (SERVER_USER !== undefined)
    for (const made of [dirname(path), path]) chownSync(made, SERVER_USER, SERVER_USER)
}
