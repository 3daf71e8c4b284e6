/** The Node side of a contention test. It makes the same checks as Contest.java in `interop/`, with raw commands. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Raw } from '../../../support/raw.ts'
import type { CanaryKind } from './java-peer.ts'
import { ITERATION_FACTOR, type TestScope } from './fixture.ts'

/** An acquired lock or permit. */
export interface Hold {
  readonly token?: number | undefined
  release(): Promise<unknown>
}

/** The Java and Node participants of a contention test. */
export interface Contenders {
  /** The objects that Java threads acquire in a loop. */
  readonly java: readonly {
    readonly reference: string
    readonly kind: CanaryKind
  }[]
  /** The acquire functions that Node callers run in a loop. */
  readonly node: readonly { readonly enter: () => Promise<Hold>; readonly kind: CanaryKind }[]
  readonly leaseMs?: number | undefined
}

const THREADS = 3
const CALLERS = 3
const TIMES = 6 * ITERATION_FACTOR
const PAUSE_MS = 4

/** Runs Java threads and Node callers against one object, and asserts that no conflicting holds overlapped. */
export async function expectSafeContention(scope: TestScope, contenders: Contenders): Promise<void> {
  const { java, node, leaseMs } = contenders
  const { connection } = scope
  const canary = `${scope.name}:canary`
  const plan = { canary, threads: THREADS, times: TIMES, pauseMs: PAUSE_MS, leaseMs }
  const fromJava = java.map(({ reference, kind }, i) =>
    scope.thread(`contest-${i}`).contend(reference, { ...plan, kind }),
  )
  const fromNode = node.flatMap(({ enter, kind }) =>
    Array.from({ length: CALLERS }, () => contend(connection, { enter, kind, canary })),
  )
  const violations = (await Promise.all([...fromJava, ...fromNode])).flat()
  expect(violations).toEqual([])
  await expectSum(connection, canary, {
    java: java.filter(({ kind }) => isExclusive(kind)).length * THREADS,
    node: node.filter(({ kind }) => isExclusive(kind)).length * CALLERS,
  })
}

/** Returns the recorded fencing tokens in order of acquisition. */
export async function tokensOf(scope: TestScope): Promise<readonly number[]> {
  const tokens = await scope.connection.command('LRANGE', `${scope.name}:canary:tokens`, 0, -1)
  return Array.isArray(tokens) ? tokens.map(Number) : []
}

function isExclusive(kind: CanaryKind): boolean {
  return kind === 'alone' || kind === 'fenced'
}

/** Asserts that no increment by an exclusive holder was lost. */
async function expectSum(
  connection: Raw,
  canary: string,
  alone: { readonly java: number; readonly node: number },
): Promise<void> {
  const expected = (alone.java + alone.node) * TIMES
  if (expected > 0) expect(Number(await connection.command('GET', `${canary}:sum`))).toBe(expected)
}

interface Caller {
  readonly enter: () => Promise<Hold>
  readonly kind: CanaryKind
  readonly canary: string
}

async function contend(connection: Raw, { enter, kind, canary }: Caller): Promise<string[]> {
  const violations: string[] = []
  for (let i = 0; i < TIMES; i++) {
    const hold = await enter()
    try {
      if (hold.token !== undefined) await connection.command('RPUSH', `${canary}:tokens`, hold.token)
      violations.push(...(await inside(connection, canary, kind)))
    } finally {
      await hold.release()
    }
  }
  return violations
}

async function inside(connection: Raw, canary: string, kind: CanaryKind): Promise<string[]> {
  const part = kind === 'shared' ? 'readers' : 'inside'
  const limit = typeof kind === 'number' ? kind : 1
  const violations: string[] = []
  const count = Number(await connection.command('INCR', `${canary}:${part}`))
  if (kind !== 'shared' && count > limit) violations.push(`${count} holders overlapped`)
  const others = kind === 'shared' ? 'inside' : 'readers'
  if (Number(await connection.command('GET', `${canary}:${others}`)) > 0)
    violations.push('a reader overlapped a writer')
  if (isExclusive(kind)) await addOne(connection, `${canary}:sum`)
  else await pause()
  await connection.command('DECR', `${canary}:${part}`)
  return violations
}

/** Increments a key non-atomically, so that overlapping holders lose an update. */
async function addOne(connection: Raw, key: string): Promise<void> {
  const sum = Number(await connection.command('GET', key))
  await pause()
  await connection.command('SET', key, sum + 1)
}

async function pause(): Promise<void> {
  await sleep(Math.random() * PAUSE_MS)
}
