import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { InfoFields } from '../../../../../../src/engine/facts.ts'
import {
  parseSentinelView,
  type SentinelView,
} from '../../../../../../src/stores/redis/replication/witnesses/sentinel-link.ts'
import {
  haveSameAuthor,
  isReplaced,
  judgeSentinels,
} from '../../../../../../src/stores/redis/replication/witnesses/sentinels.ts'
import { readingOf, RECORDINGS, viewOf, type Scene } from './recordings.ts'

const changed = (fields: InfoFields | undefined, changes: Record<string, string>): InfoFields =>
  new Map([...(fields ?? []), ...Object.entries(changes)])

function questionOf(scene: Scene, known = 0) {
  const { info, inSync, prompt } = readingOf(scene)
  return { runId: info.get('run_id') ?? '', inSync, prompt, known, sentinelCount: 3 }
}

describe.each(RECORDINGS)('the Sentinels of $server', ({ sentinels }) => {
  const dead = viewOf(sentinels.dead)
  /** Judges the scene with one dead replica, in which two Sentinels have this view. */
  const promotableBy = (view: SentinelView, known = 0) =>
    judgeSentinels([view, view], questionOf(sentinels.dead, known)).promotable

  test.for([
    ['healthy replicas', 'healthy', 2],
    ['a replica that has only just died', 'justKilled', 2],
    ['a replica that fell silent with the other Sentinels', 'cut', 2],
    ['every server for a primary that they have replaced', 'replaced', 2],
    ['no replica that the primary and the Sentinels have outlived', 'dead', 1],
  ] as const)('count %s', ([, name, promotable]) => {
    const [view, question] = [viewOf(sentinels[name]), questionOf(sentinels[name])]
    expect(judgeSentinels([view, view], question)).toEqual({ known: 2, promotable })
    expect(isReplaced([view, view], question)).toBe(name === 'replaced')
  })

  test('write off nothing, and replace nobody, unless half of them agree', () => {
    const [replaced, question] = [viewOf(sentinels.replaced), questionOf(sentinels.dead)]
    expect(judgeSentinels([dead], question).promotable).toBe(2)
    expect(judgeSentinels([dead, replaced], question).promotable).toBe(2)
    expect(judgeSentinels([dead, replaced, dead], question).promotable).toBe(1)
    expect(isReplaced([dead, replaced, dead], question)).toBe(false)
  })

  test.for([{ flags: 'master,failover_in_progress' }, { 'last-ok-ping-reply': '4500' }, { runid: '' }])(
    'write off nothing if the primary has %j',
    (changes) => {
      const view = { ...dead, primary: changed(dead.primary, changes) }
      expect([promotableBy(view), isReplaced([view, view], questionOf(sentinels.dead))]).toEqual([2, false])
    },
  )

  test('count a server once that they know by two addresses, and never the primary', () => {
    const aliases = [
      ...dead.replicas,
      changed(dead.primary, { 'master-link-status': 'ok', 'master-link-down-time': '0' }),
    ]
    const replicas = [
      ...dead.replicas,
      ...aliases.map((server, index) => changed(server, { name: `alias:${String(index)}` })),
    ]
    expect(promotableBy({ ...dead, replicas })).toBe(1)
  })

  test.for(['-1000', '60000'])(
    'write off a replica that answers, but whose link is down since %s ms',
    (downMs) => {
      const unlinked = {
        'last-ok-ping-reply': '0',
        'master-link-status': 'err',
        'master-link-down-time': downMs,
      }
      const isDead = (replica: InfoFields) => replica.get('flags') !== 'slave'
      expect(
        promotableBy({
          ...dead,
          replicas: dead.replicas.map((one) => (isDead(one) ? changed(one, unlinked) : one)),
        }),
      ).toBe(1)
    },
  )

  test('write off a replica that follows another server, once the primary no longer lists it', () => {
    const healthy = viewOf(sentinels.healthy)
    const promotableWith = (inSync: number, ...upstreams: readonly Record<string, string>[]) => {
      const view = {
        ...healthy,
        replicas: healthy.replicas.map((one, at) => changed(one, upstreams[at] ?? {})),
      }
      return judgeSentinels([view, view], { ...questionOf(sentinels.healthy), inSync, prompt: 1 }).promotable
    }
    const byName = { 'master-host': 'redis-0' }
    expect([promotableWith(1, { 'master-port': '1' }), promotableWith(1, byName)]).toEqual([1, 1])
    expect(promotableWith(2, byName)).toBe(2)
    // A name that every replica uses is the primary's.
    expect(promotableWith(1, byName, byName)).toBe(2)
  })

  test('ignore peers that were replaced one by one, but not peers that fell silent together', () => {
    const withSilentPeers = (...ages: readonly number[]) => ({
      ...dead,
      peers: [
        ...dead.peers,
        ...ages.map((age) => changed(dead.peers[0], { 'last-hello-message': String(age) })),
      ],
    })
    expect(promotableBy(withSilentPeers(10_000, 20_000, 30_000, 40_000))).toBe(1)
    expect(promotableBy(withSilentPeers(10_000, 10_500, 11_000, 11_500))).toBe(2)
  })

  test('are told apart by their peers', () => {
    const [first, second] = dead.peers
    const withPeers = (...peers: readonly (InfoFields | undefined)[]) => ({
      ...dead,
      peers: peers.map((peer) => changed(peer, {})),
    })
    expect(haveSameAuthor(dead, withPeers(second, first))).toBe(true)
    expect(haveSameAuthor(dead, withPeers(first, changed(second, { runid: 'third' })))).toBe(false)
    expect(haveSameAuthor(withPeers(), withPeers())).toBe(false)
  })

  test('lower a remembered count only if they vouch for the primary', () => {
    const question = questionOf(sentinels.dead, 3)
    expect(judgeSentinels([dead], question)).toEqual({ known: 3, promotable: 3 })
    expect(judgeSentinels([dead, dead], question)).toEqual({ known: 2, promotable: 1 })
  })
})

test('malformed replies of the Sentinels write off nothing', async () => {
  await fc.assert(
    fc.property(fc.array(fc.jsonValue(), { maxLength: 3 }), (replies) => {
      const question = { runId: 'a', inSync: 0, prompt: 0, known: 2, sentinelCount: 1 }
      expect(judgeSentinels([parseSentinelView(replies)], question).promotable).toBeGreaterThanOrEqual(2)
    }),
    { seed: 1 },
  )
})
