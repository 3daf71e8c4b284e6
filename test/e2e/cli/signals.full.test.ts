/** Checks every cell of the signal table in docs/reference/cli-processes.md, as an ordinary process and as PID 1. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, readlinkSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { constants } from 'node:os'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { readPage } from '../../support/manual.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import {
  startHoldfast,
  isAlive,
  onTerminal,
  PROGRAM,
  startInNewSession,
  type RunningProcess,
} from './shell.ts'

const section = readPage('docs/reference/cli-processes.md').section('Signals')
const heads = section.find(/^\| (signal .*)/m).split(/ *\| */)
const rows = section.rows().slice(0, -1)
/** A real-time signal that represents the table's last row, "any other". Node cannot handle it. */
const REAL_TIME = 40

/** The signals for which the table gives this effect. */
function documented(state: string, effect: string, asPid1: boolean): NodeJS.Signals[] {
  return rows
    .filter((row) => (asPid1 && row.at(-1) !== 'same' ? row.at(-1) : row[heads.indexOf(state)]) === effect)
    .flatMap(([names = '']) => names.split(', ').map((name) => `SIG${name}` as NodeJS.Signals))
}

const ALL = rows.flatMap(([names = '']) => names.split(', '))
/** A user namespace lets any user create a PID namespace. */
const UNSHARE = ['--pid', '--fork', '--kill-child', ...(process.getuid?.() === 0 ? [] : ['--map-root-user'])]
/** The kernel discards TSTP in an orphaned process group. `timeout` creates a group whose parent is this shell. */
const AS_JOB = ['-c', 'ulimit -c 0; timeout 120 "$@"; exit $?', 'bash']

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
  await server.send('HSET', 'busy', `${randomUUID()}:1`, '1')
})
afterAll(() => server.stop())

function start(asPid1: boolean, url: string, argv: readonly string[]): RunningProcess {
  const command = [process.execPath, '--inspect-port=0', PROGRAM, ...argv]
  return asPid1
    ? startInNewSession('unshare', [...UNSHARE, '--mount-proc', ...command], url)
    : startInNewSession('bash', [...AS_JOB, ...command], url)
}

/** Returns the pid of the holdfast process, and kills it when the test ends if it is still alive. */
function holdfastIn(running: RunningProcess): number {
  let { pid } = running
  while (readlinkSync(`/proc/${pid}/exe`) !== process.execPath)
    pid = Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10)
  onTestFinished(() => {
    if (isAlive(pid)) process.kill(pid, 'SIGKILL')
  })
  return pid
}

const statusOf = (pid: number): string => readFileSync(`/proc/${pid}/status`, 'utf8')

async function deliver(pid: number, signal: NodeJS.Signals): Promise<void> {
  process.kill(pid, signal)
  await eventually(() => /^ShdPnd:\s+0+$/m.test(statusOf(pid)), `${signal} is delivered`)
}

async function inState(state: string, asPid1: boolean): Promise<RunningProcess> {
  if (state === 'connecting') {
    const silent = createServer((socket) => socket.resume().on('error', () => undefined)).listen(
      0,
      '127.0.0.1',
    )
    onTestFinished(() => void silent.close())
    await once(silent, 'listening')
    const url = `redis://127.0.0.1:${(silent.address() as AddressInfo).port}`
    const running = start(asPid1, url, ['run', '-w', '5m', 'busy', '--', 'true'])
    await once(silent, 'connection')
    return running
  }
  const running = start(asPid1, server.url, [
    state === 'waiting' ? 'run' : 'elect',
    '-v',
    'busy',
    '--',
    'true',
  ])
  await running.waitForOutput(state === 'waiting' ? 'Waiting' : 'Campaigning', 60_000)
  return running
}

/** A command and its worker, which print each signal. Both end with their input. */
const REPORTER = `const role = process.argv[1] ?? 'command'
  for (const name of ${JSON.stringify(ALL)}) process.on('SIG' + name, (signal) => console.log(role, signal))
  process.stdin.resume()
  if (role === 'worker') console.log('ready')
  else require('child_process').spawn(process.execPath, [...process.execArgv, 'worker'], { stdio: 'inherit' })`

describe.for([
  ['an ordinary process', false],
  ['PID 1', true],
] as const)('holdfast as %s', { timeout: 120_000 }, ([, asPid1]) => {
  test.for(['connecting', 'waiting', 'standing by'])(
    'handles each signal as documented while %s',
    async (state) => {
      const [exits = [], ignored = [], stops = []] = ['exits', 'ignored', 'stops'].map((effect) =>
        documented(state, effect, asPid1),
      )
      expect([...exits, ...ignored, ...stops]).toHaveLength(ALL.length)
      // One at a time, or these sessions would starve the other test files: see `startInNewSession`.
      for (const last of exits) {
        const running = await inState(state, asPid1)
        const pid = holdfastIn(running)
        for (const signal of ignored) await deliver(pid, signal)
        for (const signal of stops) {
          process.kill(pid, signal)
          await eventually(() => /^State:\s+T/m.test(statusOf(pid)), 'holdfast is stopped')
          await deliver(pid, 'SIGCONT')
        }
        process.kill(pid, last)
        const { code, err } = await running.ended
        expect(code).toBe(128 + constants.signals[last])
        expect(err).not.toMatch(/debugger|inspector/i)
        expect(err.includes('under an init')).toBe(asPid1)
      }
    },
  )

  test('forwards or ignores each signal as documented while the command runs', async () => {
    const [ignored = [], alone = [], group = []] = ['ignored', 'to the command', 'to the group'].map(
      (effect) => documented('running', effect, asPid1),
    )
    expect([...ignored, ...alone, ...group]).toHaveLength(ALL.length)
    const running = start(asPid1, server.url, [
      'run',
      `running ${String(asPid1)}`,
      '--',
      process.execPath,
      '-e',
      REPORTER,
    ])
    await running.waitForOutput('ready', 60_000)
    const pid = holdfastIn(running)
    for (const signal of ignored) await deliver(pid, signal)
    const expected = ['ready']
    for (const signal of [...alone, ...group]) {
      process.kill(pid, signal)
      expected.push(`command ${signal}`, ...(group.includes(signal) ? [`worker ${signal}`] : []))
      for (const line of expected) await running.waitForOutput(line)
    }
    running.child.stdin?.end()
    const { code, out, err } = await running.ended
    expect({ code, lines: out.trim().split('\n').sort() }).toEqual({ code: 0, lines: expected.sort() })
    expect(err).not.toMatch(/debugger|inspector/i)
  })

  test('applies the documented default behaviour to a signal that the documentation does not list by name', async () => {
    expect(section.rows().at(-1)).toEqual([
      'any other',
      'default',
      'default',
      'default',
      'default',
      'ignored',
    ])
    const command = start(asPid1, server.url, [
      'run',
      `other ${String(asPid1)}`,
      '-c',
      'echo in; exec sleep 600',
    ])
    const others = ['connecting', 'waiting', 'standing by'].map((state) => inState(state, asPid1))
    await command.waitForOutput('in', 60_000)
    for (const running of [command, ...(await Promise.all(others))]) {
      const pid = holdfastIn(running)
      process.kill(pid, REAL_TIME)
      if (asPid1) process.kill(pid, 'SIGTERM')
      // The output closes only when the command has ended too.
      expect(await running.ended).toMatchObject({
        code: 128 + (asPid1 ? constants.signals.SIGTERM : REAL_TIME),
      })
    }
  })
})

describe('the command receives TERM once', () => {
  const COUNTER = `process.on('SIGTERM', () => console.log('TERM')).on('SIGINT', () => console.log('INT'))
    process.stdin.resume()
    console.log('ready')`

  const treeOf = (pid: number): number[] => [
    pid,
    ...(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [])
      .map(Number)
      .flatMap(treeOf),
  ]

  test.for([
    ['every process, as under systemd', Infinity],
    ['holdfast and its guardian, as when killed by name', 2],
  ] as const)('if it is sent to %s', async ([name, count]) => {
    const running = startHoldfast(server.url, 'run', name, '--', process.execPath, '-e', COUNTER)
    await running.waitForOutput('ready', 60_000)
    const pids = treeOf(running.pid).slice(0, count)
    // Under load, this process may be suspended between two signals for longer than the guardian waits.
    running.kill('SIGSTOP')
    for (const pid of pids) process.kill(pid, 'SIGTERM')
    running.kill('SIGCONT')
    await running.waitForOutput('TERM')
    // Signals are forwarded in order, so a duplicate would arrive before this one.
    await eventually(() => /^ShdPnd:\s+0+$/m.test(statusOf(running.pid)), 'TERM is delivered')
    running.kill('SIGINT')
    await running.waitForOutput('INT')
    running.kill('SIGTERM')
    await running.waitForOutput('INT\nTERM')
    running.child.stdin?.end()
    expect(await running.ended).toMatchObject({ code: 0, out: 'ready\nTERM\nINT\nTERM\n' })
  })
})

test.for([['timeout', '600'], ['setsid']])(
  'SIGTERM reaches a command that has moved to another process group by running under %s',
  async (wrapper) => {
    const script = 'trap "exit 5" TERM; echo in; while :; do sleep 0.1; done'
    const running = startHoldfast(server.url, 'run', 'leaves', '--', ...wrapper, 'sh', '-c', script)
    await running.waitForOutput('in')
    running.kill('SIGTERM')
    expect(await running.ended).toMatchObject({ code: 5 })
  },
)

test("when SIGHUP kills the command, the remaining processes in the command's process group also receive SIGHUP", async () => {
  const running = startHoldfast(server.url, 'run', 'hangup', '-c', '(echo in; exec sleep 600) & wait')
  await running.waitForOutput('in')
  running.kill('SIGHUP')
  expect(await running.ended).toMatchObject({ code: 129 })
})

test('on a terminal, USR2 reaches the command but not its children', async () => {
  // Two shells and the guardian are between the command and holdfast.
  const command = `trap "reloaded=1" USR2; sleep 600 & worker=$!
    pid=$$; for _ in 1 2 3 4; do read -r _ _ _ pid _ </proc/$pid/stat; done
    kill -USR2 $pid; until [ -n "$reloaded" ]; do sleep 0.05; done
    kill $worker; wait $worker; echo "worker $?"`
  const { out } = await onTerminal(server.url, `holdfast run reload -c '${command}'`).ended
  expect(out).toContain(`worker ${128 + constants.signals.SIGTERM}`)
})

test.for([
  ['its own', ['--mount-proc']],
  ["the host's", []],
] as const)(
  'when holdfast is PID 1 with %s /proc, it releases the lock once the last background process has exited, even if that process remains a zombie',
  async ([name, flags]) => {
    const command = [process.execPath, PROGRAM, 'run', name, '-c', '(sleep 0.5; echo last) &']
    const { code, out } = await startInNewSession('unshare', [...UNSHARE, ...flags, ...command], server.url)
      .ended
    expect({ code, out }).toEqual({ code: 0, out: 'last\n' })
  },
)
