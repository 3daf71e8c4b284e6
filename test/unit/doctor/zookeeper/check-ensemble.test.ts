/** Evaluates ZooKeeper facts without a server, for conditions that are hard or slow to reproduce on a real one. */
import { expect, test } from 'vitest'
import { checkEnsemble } from '../../../../src/doctor/zookeeper/check-ensemble.ts'
import type { EnsembleServer, EnsembleSession } from '../../../../src/engine/facts.ts'

const SERVERS = ['a:1', 'b:1', 'c:1'].map((address): EnsembleServer => ({
  address,
  state: 'serving',
  version: '3.9.3',
  tickMs: 2_000,
}))

/** Returns the findings for a healthy ensemble of three with the overrides applied. The first is the summary. */
function findingsFor(overrides: Partial<EnsembleSession>, servers = SERVERS) {
  const session: EnsembleSession = {
    requestedTimeoutMs: 30_000,
    negotiatedTimeoutMs: 30_000,
    members: { value: 3 },
    path: { value: { unrelated: [], denied: [] } },
    trial: undefined,
    ...overrides,
  }
  return checkEnsemble({ servers, session: { value: session }, path: '/locks', user: undefined })
}

test('the doctor has only notes for an ensemble that hides its version, size and tick', () => {
  const servers = SERVERS.map((server) => ({ ...server, version: undefined, tickMs: undefined }))
  expect(findingsFor({ members: { why: 'NoAuth' } }, servers)).toMatchObject([
    { code: 'ensemble-path', what: 'ZooKeeper, no login, session timeout 30 s: the locks are below /locks.' },
    { code: 'not-told', severity: 'note', what: '/zookeeper/config could not be read: NoAuth.' },
    { code: 'not-told', severity: 'note', what: expect.stringContaining('tickTime') as string },
  ])
})

test('the doctor blames the login if a server is running but refuses a session', () => {
  const session = { why: 'Authentication failed.' }
  expect(checkEnsemble({ servers: SERVERS, session, path: '/locks', user: 'me' })).toMatchObject([
    {
      code: 'unreachable',
      severity: 'error',
      what: 'A server is running, but no session could be opened: Authentication failed.',
      remedy: expect.stringContaining('the password') as string,
    },
  ])
})

test('the doctor notes an address that lists two of three servers', () => {
  expect(findingsFor({}, SERVERS.slice(1)).slice(1)).toMatchObject([
    {
      code: 'ensemble-partial',
      what: 'The ensemble has 3 voting servers, but the address lists 2.',
      consequence: expect.stringContaining('if the listed servers go down') as string,
    },
  ])
})

test('a path that the user may not list is an error, while one that could not be checked is a note', () => {
  expect(findingsFor({ path: { value: 'unreadable' } }).slice(1)).toMatchObject([
    { code: 'path-rights', severity: 'error', consequence: 'connect() and holdfast.locks() fail.' },
  ])
  expect(findingsFor({ path: { why: 'ConnectionLoss.' } }).slice(1)).toMatchObject([
    { code: 'not-told', severity: 'note', what: 'The nodes below /locks could not be read: ConnectionLoss.' },
  ])
})

test("the doctor quotes, shortens and counts the names of other programs' nodes", () => {
  const unrelated = ['x'.repeat(61), 'two\nlines', 'c', 'd', 'e', 'f', 'g']
  expect(findingsFor({ path: { value: { unrelated, denied: [] } } })[1]?.what).toBe(
    `These nodes below /locks are not locks: "${'x'.repeat(60)}…", "two\\nlines", "c", "d", "e" and 2 more.`,
  )
})
