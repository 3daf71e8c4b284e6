/** The rule by which a process counts as ended, with the answers that other systems and users would get. */
import childProcess, { spawnSync } from 'node:child_process'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { resolveHoldfastOptions } from '../../../../src/options/options.ts'
import { createSqlBackend } from '../../../../src/stores/sql/backend.ts'
import type * as Processes from '../../../../src/stores/sql/sqlite/processes.ts'
import { hasEnded, ownProcessId } from '../../../../src/stores/sql/sqlite/processes.ts'
import { lockFileForTest } from './lock-file.ts'

const endedPid = String(spawnSync(process.execPath, ['--version']).pid)
const withEndedPid = (processId = ''): string => processId.replace(/^\d+/, endedPid)

test('a process has ended only if its pid is missing from the same process table', () => {
  expect(hasEnded(withEndedPid(ownProcessId()))).toBe(true)
  expect(hasEnded(ownProcessId() ?? '')).toBe(false)
  expect(hasEnded(`${endedPid}@another-boot`)).toBe(false)
})

test.for(['', '@', '-', '0', 'x'])(
  'a name that begins with %j instead of a pid counts as alive',
  (prefix) => {
    expect(hasEnded(prefix === '' ? '' : prefix + withEndedPid(ownProcessId()))).toBe(false)
  },
)

test("another user's process, which may not be signalled, counts as alive", () => {
  const spy = vi.spyOn(process, 'kill').mockImplementation(() => {
    throw Object.assign(new Error('kill EPERM'), { code: 'EPERM' })
  })
  onTestFinished(() => spy.mockRestore())
  expect(hasEnded(withEndedPid(ownProcessId()))).toBe(false)
})

test('the reservation of a process that has ended blocks no waiter', async () => {
  const driver = await lockFileForTest().openDriver()
  async function attemptAfterReservationBy(ownId: string | undefined, name: string): Promise<string> {
    Object.assign(driver.processes, { ownId })
    const { engine } = createSqlBackend(driver, resolveHoldfastOptions({}), false)
    onTestFinished(() => engine.close())
    const reservation = { name, id: 'waiter', waitedMs: 600_000, permits: 1, ttlMs: 600_000 }
    await engine.execute({ op: 'reservation.set', family: 'lock', ...reservation }, newDelivery())
    const attempt = { name, owner: 'other', count: 1, leaseMs: 600_000, waitedMs: 0 }
    return (await engine.execute({ op: 'lock.acquire', ...attempt }, newDelivery())).outcome
  }
  expect(await attemptAfterReservationBy(ownProcessId(), 'first')).toBe('reserved')
  expect(await attemptAfterReservationBy(withEndedPid(ownProcessId()), 'second')).toBe('granted')
})

describe('on a simulated system', () => {
  const HOST_KEY =
    'HKEY_LOCAL_MACHINE\\SYSTEM\\CurrentControlSet\\Control\r\n    BootDriverFlags    REG_DWORD    0x1c'
  const HOST_SESSION = `${HOST_KEY}\r\nS-1-5-5-0-71234`
  const CONTAINER_SESSION = `${HOST_SESSION}\r\n    ContainerType    REG_DWORD    0x2`
  let loadCount = 0

  /** Runs `work` with a new copy of the module, on a system whose programs print `output`, or else fail. */
  async function on<T>(platform: string, output: string | undefined, work: (module: typeof Processes) => T) {
    const url = `../../../../src/stores/sql/sqlite/processes.ts?copy=${String(loadCount++)}`
    const module = (await import(/* @vite-ignore */ url)) as typeof Processes
    const result = { ...spawnSync('true'), status: output === undefined ? 1 : 0, stdout: output ?? '' }
    const programs = vi.spyOn(childProcess, 'spawnSync').mockReturnValue(result)
    const system = vi.spyOn(process, 'platform', 'get').mockReturnValue(platform as NodeJS.Platform)
    try {
      return work(module)
    } finally {
      programs.mockRestore()
      system.mockRestore()
    }
  }

  test.for([
    ['darwin', 'boot-1', 'boot-2'],
    ['win32', HOST_SESSION, CONTAINER_SESSION],
    ['win32', HOST_SESSION, `${HOST_KEY}\r\nS-1-5-5-0-98765`],
  ] as const)(
    '%s trusts a missing pid only within one boot, or one logon session outside containers',
    async ([system, here, elsewhere]) => {
      const ended = withEndedPid(await on(system, here, (module) => module.ownProcessId()))
      expect(await on(system, here, (module) => module.hasEnded(ended))).toBe(true)
      expect(await on(system, elsewhere, (module) => module.hasEnded(ended))).toBe(false)
      expect(await on(system, undefined, (module) => module.hasEnded(ended))).toBe(false)
    },
  )

  test.for([
    ['darwin', undefined],
    ['win32', undefined],
    ['win32', CONTAINER_SESSION],
    ['win32', HOST_KEY],
    ['freebsd', 'anything'],
  ] as const)('%s leaves its leases to their TTL if the system reports %j', async ([system, output]) => {
    expect(await on(system, output, (module) => module.ownProcessId())).toBeUndefined()
  })
})
