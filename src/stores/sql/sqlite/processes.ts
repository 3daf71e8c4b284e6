/**
 * Tells whether another process that uses the lock file has ended. A process is named `PID@SCOPE`. Processes with the
 * same scope see the same process table, so that "no such process" from the kernel is proof. Any other answer counts
 * as alive: a stopped process, another user's, a zombie, a reused pid, and every process of another scope.
 */
import { createHash } from 'node:crypto'
import { readFileSync, readlinkSync } from 'node:fs'
import { hostname } from 'node:os'
import { fieldOf } from '../../../util/sql-query.ts'

const PROCESS_ID_PATTERN = /^([1-9]\d{0,9})@([\w-]+)$/
const LOGON_SID_PATTERN = /S-1-5-5-\d+-[1-9]\d*/
const SCOPE_LENGTH = 16
const COMMAND_TIMEOUT_MS = 2_000

/** For each system, returns a text that identifies this process's process table, or nothing if that is in doubt. */
const PROCESS_TABLES: Partial<Record<NodeJS.Platform, () => string | undefined>> = {
  linux: () => {
    const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
    return bootId && `${bootId} ${readlinkSync('/proc/self/ns/pid')}`
  },
  // macOS has one process table per boot.
  darwin: () => runOnce('/usr/sbin/sysctl', ['-n', 'kern.bootsessionuuid']),
  // Windows documents no identity of the table, and containers can share a host name. It does document that no two
  // logon sessions of a running machine have the same SID. A Hyper-V container has its own kernel, and so its own SIDs.
  win32: () => {
    const folder = `${process.env['SystemRoot'] ?? 'C:\\Windows'}\\System32`
    const values = runOnce(`${folder}\\reg.exe`, ['query', 'HKLM\\SYSTEM\\CurrentControlSet\\Control'])
    if (!values.includes('REG_') || values.includes('ContainerType')) return undefined
    const [logonSid] = LOGON_SID_PATTERN.exec(runOnce(`${folder}\\whoami.exe`, ['/logonid'])) ?? []
    return logonSid && `${hostname()} ${logonSid}`
  },
}

const outputByProgram = new Map<string, string>()

/** Returns the name of this process, or undefined if other processes could not tell that it has ended. */
export function ownProcessId(): string | undefined {
  const scope = readScope()
  return scope && `${String(process.pid)}@${scope}`
}

/** Whether the process with this name has certainly ended. */
export function hasEnded(processId: string): boolean {
  const [, pid, scope] = PROCESS_ID_PATTERN.exec(processId) ?? []
  if (scope === undefined) return false
  try {
    // Signal 0 only checks that the process exists.
    process.kill(Number(pid), 0)
    return false
  } catch (error) {
    // The scope is read anew, because this process may have been restored from a checkpoint elsewhere.
    return fieldOf(error, 'code') === 'ESRCH' && scope === readScope()
  }
}

function readScope(): string | undefined {
  try {
    const table = PROCESS_TABLES[process.platform]?.()
    return table ? createHash('sha256').update(table).digest('base64url').slice(0, SCOPE_LENGTH) : undefined
  } catch {
    return undefined
  }
}

/** Returns a program's output, which is empty if it fails. Only the first call runs it. */
function runOnce(program: string, args: readonly string[]): string {
  if (!outputByProgram.has(program)) {
    const options = { encoding: 'utf8', timeout: COMMAND_TIMEOUT_MS, windowsHide: true } as const
    const { status, stdout } = process
      .getBuiltinModule('node:child_process')
      .spawnSync(program, args, options)
    outputByProgram.set(program, status === 0 ? stdout.trim() : '')
  }
  return outputByProgram.get(program) ?? ''
}
