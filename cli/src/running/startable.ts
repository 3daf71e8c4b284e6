/** Finds out that this host cannot start a command, so that it leaves a tick or a minimum hold to other hosts. */
import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { EXIT_CODES, Exit } from '../exit.js'
import { canExecuteCommand } from './process-group.js'

/** Captures the program of a shell line that must fail without it: one command, or several joined by `&&`. */
const SIMPLE_LINE = /^\s*([\w./-]+)(?:[ \t](?:[^;|&\n]|&&|>&)*)?$/
/** Captures a script's interpreter, and the program that `env` would look up. */
const SHEBANG = /^#![ \t]*(\/\S*\/env(?=[ \t]+(\w[\w.-]*)\s)|\/[^\s\0]+)/

/** @throws Exit with the shell's code if the program or its interpreter is missing or not executable */
export function checkStartable([file, ...args]: readonly [string, ...string[]]): void {
  checkProgram(file)
  const program = file === '/bin/sh' && args[0] === '-c' ? SIMPLE_LINE.exec(args[1] ?? '')?.[1] : undefined
  if (program === undefined) return
  // Only the shell knows its keywords and built-in commands.
  if (program.includes('/') || spawnSync(file, ['-c', 'command -v -- "$0"', program]).status !== 0)
    checkProgram(program)
}

function checkProgram(file: string): void {
  checkExecutable(file)
  const [, interpreter, lookedUp] = (file.includes('/') && SHEBANG.exec(readStart(file))) || []
  for (const program of [interpreter, lookedUp]) if (program !== undefined) checkExecutable(program)
}

function checkExecutable(file: string): void {
  if (canExecuteCommand({ file, env: process.env })) return
  const folders = process.env['PATH']?.split(':') ?? []
  const paths = file.includes('/') ? [file] : folders.map((folder) => join(folder, file))
  throw file !== '' && paths.some((path) => existsSync(path))
    ? new Exit(EXIT_CODES.notExecutable, `${file}: permission denied`)
    : new Exit(EXIT_CODES.notFound, `${file}: not found`)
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
