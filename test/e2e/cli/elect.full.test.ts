/** Tests leader succession between `holdfast elect` processes. */
import { randomUUID } from 'node:crypto'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { startHoldfast, type RunningProcess } from './shell.ts'

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

const COUNTING = ['--fencing-tokens', 'counter']
const LEADS = /term (\d+)/

function candidates(name: string, lease: string): readonly RunningProcess[] {
  const script = 'trap "exit 0" TERM; echo "term $HOLDFAST_TOKEN"; while :; do sleep 0.05; done'
  return [1, 2, 3].map(() =>
    startHoldfast(server.url, 'elect', name, '--lease', lease, '--', 'sh', '-c', script),
  )
}

/** Waits for a candidate that is not in `before` to become the leader. */
async function next(
  all: readonly RunningProcess[],
  before: readonly RunningProcess[],
): Promise<RunningProcess> {
  const leading = () => all.find((one) => !before.includes(one) && LEADS.test(one.out))
  await eventually(() => leading() !== undefined, 'another candidate becomes the leader')
  const found = leading()
  if (found === undefined) throw new Error('nobody leads')
  return found
}

test.for([
  // This lease is long enough that only a resignation can elect the next leader in time.
  ['SIGTERM', '60'],
  ['SIGKILL', '3'],
] as const)(
  'after the leader receives %s, another process leads with a higher token',
  async ([signal, lease]) => {
    const all = candidates(signal, lease)
    const observer = startHoldfast(server.url, 'observe', signal, '--json')
    const led: RunningProcess[] = []
    while (led.length < all.length) {
      const leader = await next(all, led)
      expect(all.filter((one) => !led.includes(one) && LEADS.test(one.out))).toEqual([leader])
      led.push(leader)
      leader.kill(signal)
      await leader.ended
    }
    const tokens = led.map(({ out }) => Number(LEADS.exec(out)?.[1]))
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b))
    await observer.waitForOutput(`"token":${String(tokens.at(-1))}`)
    observer.kill('SIGTERM')
    expect(await observer.ended).toMatchObject({ code: 143 })
  },
)

test('a leader that loses its term campaigns again and restarts its command', async () => {
  const script =
    'trap "exit 0" TERM; trap "echo reloaded" HUP; echo "term $HOLDFAST_TOKEN"; [ "$HOLDFAST_TOKEN" = 2 ] && exit 4; while :; do sleep 0.05; done'
  const leader = startHoldfast(
    server.url,
    'elect',
    'again',
    ...COUNTING,
    '--lease',
    '3',
    '--',
    'sh',
    '-c',
    script,
  )
  // The log on stderr names the term before the command has set its traps.
  await eventually(() => leader.out.includes('term 1'), 'the command runs')
  // SIGHUP means reload, so the leader must keep running.
  leader.kill('SIGHUP')
  await leader.waitForOutput('reloaded')
  const freed = startHoldfast(server.url, 'free', '--yes', 'again')
  expect(await freed.ended).toMatchObject({ code: 0 })
  expect(await leader.ended).toMatchObject({ code: 4, out: 'term 1\nreloaded\nterm 2\n' })
  expect(leader.err.match(/^holdfast: .*/gm)).toEqual([
    "holdfast: Elected leader of 'again', term 1",
    "holdfast: Lost leadership of 'again'; campaigning again",
    "holdfast: Elected leader of 'again', term 2",
  ])
})

test('`holdfast elect` keeps waiting for leadership during a server outage, whereas `holdfast run` exits with 69', async () => {
  await using store = await startRedis()
  await store.send('HSET', 'outage', `${randomUUID()}:1`, '1')
  const standby = startHoldfast(store.url, 'elect', '-v', 'outage', '--', 'echo', 'leads')
  await standby.waitForOutput('Campaigning')
  const waiter = startHoldfast(store.url, 'run', '-v', 'outage', '--', 'true')
  await waiter.waitForOutput('Waiting')
  await store.stop()
  expect(await waiter.ended).toMatchObject({ code: 69 })
  await using restarted = await startRedis({ port: store.port })
  await standby.waitForOutput('leads', 60_000)
  expect(await standby.ended).toMatchObject({ code: 0 })
  expect(await restarted.send('EXISTS', 'outage')).toBe(0)
}, 120_000)

test('`holdfast elect` exits with 69 instead of waiting if the ACL denies access to the election', async () => {
  await server.send('ACL', 'SETUSER', 'other', 'on', '>pw', '~other:*', '&*', '+@all')
  const standby = startHoldfast(server.url.replace('//', '//other:pw@'), 'elect', 'forbidden', '--', 'true')
  expect(await standby.ended).toMatchObject({ code: 69 })
})

test('a leader that receives SIGTERM while losing its term does not campaign again', async () => {
  const script =
    'n=0; trap "n=\\$((n + 1)); echo asked \\$n; [ \\$n = 2 ] && exit 0" TERM; echo "term $HOLDFAST_TOKEN"; while :; do sleep 0.05; done'
  const lease = ['--lease', '12', '--grace', '5'] as const
  const leader = startHoldfast(
    server.url,
    'elect',
    'leaving',
    ...COUNTING,
    ...lease,
    '--',
    'sh',
    '-c',
    script,
  )
  await leader.waitForOutput('term 1')
  expect(await startHoldfast(server.url, 'free', '--yes', 'leaving').ended).toMatchObject({ code: 0 })
  await leader.waitForOutput('asked 1')
  leader.kill('SIGTERM')
  expect(await leader.ended).toMatchObject({ code: 76, out: 'term 1\nasked 1\nasked 2\n' })
})
