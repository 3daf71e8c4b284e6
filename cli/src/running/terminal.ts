import { spawnSync } from 'node:child_process'
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs'

/**
 * Returns whether this process is in the foreground of a terminal, in which case the wrapped command should
 * take over the terminal. Returns false in a pipeline, because another program in the pipeline, such as
 * `less`, may need the terminal.
 */
export function isInForeground(): boolean {
  if (isPipe(0) || isPipe(1) || !hasTerminal()) return false
  const [ownGroup, foregroundGroup] = readProcessGroups()
  return ownGroup !== undefined && ownGroup === foregroundGroup
}

function isPipe(fd: number): boolean {
  return fstatSync(fd).isFIFO()
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

/** Returns the ids of this process's group and of its terminal's foreground group. */
function readProcessGroups(): readonly (string | undefined)[] {
  try {
    // The program name in parentheses may contain any character. It is followed by state, ppid, pgrp, session, tty and tpgid.
    const [, , ownGroup, , , foregroundGroup] =
      readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? []
    return [ownGroup, foregroundGroup]
  } catch {
    const columns = ['-o', 'pgid=', '-o', 'tpgid=']
    const result = spawnSync('ps', [...columns, '-p', String(process.pid)], { encoding: 'utf8' })
    return (result.stdout as string | null)?.trim().split(/\s+/) ?? []
  }
}
