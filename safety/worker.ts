/** A worker process: it runs the workloads and records their events until the coordinator tells it to finish. */
import type * as Library from '../src/index.js'
import { subscribe } from 'node:diagnostics_channel'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import type { Holdfast, RenewFailedEvent, RenewOkEvent } from '../src/index.js'
import { BARE, semaphoreRound } from './bare-permits.js'
import { countTogether, sharePermits, type Gathering } from './gatherings.js'
import { handOverRound } from './hand-overs.js'
import type { CallEvent, Line } from './history.js'
import { Journal, now } from './journal.js'
import { openInstances } from './instances.js'
import { LATCH, latchRound } from './latches.js'
import type { Order, Report, Task } from './messages.js'
import { briefPlan, drawPlan } from './plan.js'
import { Random } from './random.js'
import { Store } from './store.js'
import { boundedOf, judgedOf, type Thing } from './things.js'
import { Leases, takeTurn, tellUntil, type Kit } from './turn.js'
import { waysOf, type Way } from './ways.js'

const BEAT_MS = 5
/** A timer tick that is later than this is recorded as a stall. */
const TOLERATED_MS = 3
const FINAL_WAIT_MS = 15_000
const END_WITHIN_MS = 2_000
const COMPETING_HOLD_MS = 50

const task = JSON.parse(process.argv[2] ?? '') as Task
const library = (await import(task.source)) as typeof Library
const journal = new Journal(task.folder, task.process)
const random = new Random(`${task.seed} ${task.process}`)
const leases = new Leases()
/** The running `compete` loops, keyed by lock name. */
const competitors = new Map<string, Promise<void>>()
let calls = 0
let finishing = false
let clientTold = false

function write(line: Line): void {
  journal.write(line)
}

function tellCall(call: string, event: CallEvent, t = now()): void {
  write({ t, call, ...event })
  if (event.is === 'granted' && !clientTold) {
    clientTold = true
    report({ report: 'client', id: event.owner.slice(0, event.owner.lastIndexOf(':')) })
  }
}

function report(message: Report): void {
  process.send?.(message)
}

/** Starts recording event-loop stalls, and returns a function that stops it. */
function startBeat(): () => void {
  let last = now()
  const timer = setInterval(() => {
    const t = now()
    if (t - last > BEAT_MS + TOLERATED_MS) write({ t, is: 'stall', from: last })
    last = t
  }, BEAT_MS)
  return () => {
    clearInterval(timer)
  }
}

/** Runs one caller, which acquires one lock repeatedly in random access modes. */
async function lane(kit: Kit, ways: readonly Way[]): Promise<void> {
  while (!finishing) {
    await sleep(random.between(0, task.manners.restMs))
    const way = random.pick(ways)
    // Pause during a competition, where this caller's long holds would leave too few grants to check.
    await competitors.get(way.name)
    await takeTurn(kit, way, drawPlan(random, way, task.manners, task.watchdogMs))
  }
}

/** Runs a caller that acquires again right after each release, and so overtakes slower processes. */
async function compete(thing: Thing, { ms, large }: Extract<Order, { do: 'compete' }>): Promise<void> {
  const way = waysOf(holdfast, thing, others).at(large ? -1 : 0)
  for (const endAt = now() + ms; way !== undefined && now() < endAt;)
    await takeTurn(kit, way, briefPlan('acquire', Math.ceil(endAt - now()), COMPETING_HOLD_MS))
}

/** Runs latch rounds until the worker is told to finish. */
async function latches(holdfast: Holdfast): Promise<void> {
  for (let round = 1; !finishing; round++) {
    const event = await latchRound(holdfast, `${LATCH}${task.process}#${String(round)}`)
    if (event !== undefined) write({ t: now(), ...event })
    await sleep(random.between(0, task.manners.restMs))
  }
}

/** Runs unleased-permit rounds until the worker is told to finish. */
async function semaphores(holdfast: Holdfast): Promise<void> {
  for (let round = 1; !finishing; round++) {
    const event = await semaphoreRound(holdfast, `${BARE}${task.process}#${String(round)}`, random)
    if (event !== undefined) write({ t: now(), ...event })
    await sleep(random.between(0, task.manners.restMs))
  }
}

/** Runs hand-over rounds until the worker is told to finish. */
async function handOvers(giver: Holdfast, taker: Holdfast): Promise<void> {
  for (let round = 1; !finishing; round++) {
    const event = await handOverRound({ giver, taker, place: task.process, round, silent }, random)
    if (event !== undefined) write({ t: now(), ...event })
    await sleep(random.between(0, task.manners.restMs))
  }
}

/** Acquires every lock once more after all faults have healed. */
async function lastRound(kit: Kit, holdfast: Holdfast, others: readonly Holdfast[]): Promise<void> {
  for (const thing of judgedOf(task.things)) {
    const ways = waysOf(holdfast, thing, others)
    const way = ways.find(({ alone }) => alone) ?? ways[0]
    if (way !== undefined)
      await takeTurn(kit, way, { ...briefPlan('acquire', FINAL_WAIT_MS, 0), final: true })
  }
}

function listen(): void {
  subscribe('holdfast:renew:ok', (message) => {
    for (const [call, lease] of leases.of(message as RenewOkEvent)) tellUntil(kit, call, lease)
  })
  subscribe('holdfast:renew:failed', (message) => {
    for (const [call] of leases.of(message as RenewFailedEvent)) tellCall(call, { is: 'renewal-failed' })
  })
  process.on('message', (message) => {
    const order = message as Order
    if (order.do === 'finish') finishing = true
    else if (order.do === 'block') block(order.ms)
    else for (const thing of boundedOf(task.things)) competitors.set(thing.name, compete(thing, order))
  })
  // Without the coordinator, nothing would ever stop this worker.
  process.on('disconnect', () => process.exit(1))
  // The IPC channel must not keep this process alive.
  process.channel?.unref()
}

function block(ms: number): void {
  const endAt = now() + ms
  while (now() < endAt);
}

const fences = new Redis({ port: task.storePort, host: '127.0.0.1' })
fences.on('error', () => undefined)
const guard = new library.RedisGuard(fences)
const kit: Kit = {
  random,
  leases,
  store: new Store(task.storePort),
  guarded: (name) => guard.value(`fence:${name}`),
  watchdogMs: task.watchdogMs,
  newCall: () => `${task.process}#${String((calls += 1))}`,
  tell: tellCall,
}

/** MySQL and MariaDB have no notifications. */
const silent = task.client === 'mysql2'
const { holdfast, second, others, close } = await openInstances(library, task)
const stopBeat = startBeat()
listen()
write({ t: now(), is: 'began', client: task.client })
report({ report: 'ready' })

const lanes = task.things.flatMap((thing) =>
  Array.from({ length: task.lanes }, () => lane(kit, waysOf(holdfast, thing, others))),
)
const gathering: Gathering = {
  ...{ holdfast, random, isOver: () => finishing, restMs: task.manners.restMs / 3 },
  tell: (event) => {
    write({ t: now(), ...event })
  },
}
await Promise.all([
  ...lanes,
  ...[latches(holdfast), handOvers(holdfast, second)],
  ...(task.bare ? [semaphores(holdfast), sharePermits(gathering)] : []),
  countTogether(gathering, task.process.startsWith('1.')),
])
await Promise.all(competitors.values())
await lastRound(kit, holdfast, others)
const all = [holdfast, second, ...others]
const leftOver = (): number =>
  all.reduce((sum, one) => {
    const { held, waiting, contests, pending } = one.stats()
    return sum + held + waiting + contests + pending
  }, 0)
// A red lock's release resolves once a majority has replied, so allow time for the remaining replies.
for (const endAt = now() + END_WITHIN_MS; leftOver() > 0 && now() < endAt;) await sleep(10)
const left = leftOver()
await Promise.all(all.map((one) => one.close()))
await guard.close()
close()
fences.disconnect()
kit.store.close()
stopBeat()
write({ t: now(), is: 'ended', left })
