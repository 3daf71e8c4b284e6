/** Finds out that this host cannot start a command, so that it leaves a tick or a minimum hold to other hosts. */
import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { EXIT_CODES, Exit } from '../exit.ts'
import { withoutPassword } from '../output/text.ts'
import { findExecutables } from './process-group.ts'

/** What may come before the program of a shell line: variables other than PATH, and `exec` without options. */
const LINE_PREFIX = /^\s*(?:(?!PATH=)\w+=[\w./:-]*[ \t]+)*(?:exec[ \t]+(?=[\w./]))?/
/** Captures the program of a shell line that must fail without it: one command, or several joined by `&&`. */
const SIMPLE_LINE = /^([\w./-]+)(?:[ \t](?:[^;|&\n]|&&|>&)*)?$/
/**
 * Captures a script's interpreter, and the program that `env` would look up. The carriage return of a Windows line
 * ending is part of either name, unless `env -S` splits the line.
 */
const SHEBANG = /^#![ \t]*(\/[^ \t\n\0]+)(?:(?<=\/env)[ \t]+(?:(\w[\w.-]*\r?)[ \t\n]|-S[ \t]*(\w[\w.-]*)\s))?/

/** Returns an error with the shell's code if the program or its interpreter is missing or not executable */
export function findStartError([file, ...args]: readonly [string, ...string[]]): Exit | undefined {
  const line = file === '/bin/sh' && args[0] === '-c' ? (args[1] ?? '') : ''
  const program = SIMPLE_LINE.exec(line.replace(LINE_PREFIX, ''))?.[1]
  return (
    faultOfFile(file) ??
    faultOfInterpreter(file) ??
    (program === undefined ? undefined : faultInShell(program))
  )
}

function faultInShell(program: string): Exit | undefined {
  if (program.includes('/')) return faultOfFile(program) ?? faultOfInterpreter(program)
  // Only the shell knows its keywords and built-in commands. It prints a path for anything else.
  const { status, stdout } = spawnSync('/bin/sh', ['-c', 'command -v -- "$0"', program])
  if (status !== 0) return faultOfFile(program)
  return stdout.includes('/') ? faultOfInterpreter(program) : undefined
}

/** The search of the PATH skips a script without an interpreter, so one working file of that name is enough. */
function faultOfInterpreter(file: string): Exit | undefined {
  const faults = findExecutables({ file, env: process.env }).map((path) => {
    const [, interpreter, afterEnv, afterSplit] = SHEBANG.exec(readStart(path)) ?? []
    return faultOfFile(interpreter) ?? faultOfFile(afterEnv ?? afterSplit)
  })
  return faults.includes(undefined) ? undefined : faults[0]
}

function faultOfFile(file: string | undefined): Exit | undefined {
  if (file === undefined || findExecutables({ file, env: process.env }).length > 0) return undefined
  const folders = process.env['PATH']?.split(':') ?? []
  const paths = file.includes('/') ? [file] : folders.map((folder) => join(folder, file))
  return file !== '' && paths.some((path) => existsSync(path))
    ? new Exit(EXIT_CODES.notExecutable, `${file}: permission denied`)
    : new Exit(EXIT_CODES.notFound, `${withoutPassword(file)}: not found`)
}

function readStart(path: string): string {
  const buffer = Buffer.alloc(256)
  try {
    const descriptor = openSync(path, 'r')
    readSync(descriptor, buffer)
    closeSync(descriptor)
  } catch {
    // A program can be executable without being readable.
  }
  return buffer.toString()
}
