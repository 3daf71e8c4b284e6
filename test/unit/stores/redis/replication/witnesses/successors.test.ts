import { afterEach, describe, expect, test, vi } from 'vitest'
import { AdapterError, type ClientAdapter } from '../../../../../../src/stores/redis/clients/adapter.ts'
import {
  SentinelLink,
  type SentinelView,
} from '../../../../../../src/stores/redis/replication/witnesses/sentinel-link.ts'
import { Successors } from '../../../../../../src/stores/redis/replication/witnesses/successors.ts'
import { systemClock } from '../../../../../../src/util/clock.ts'
import { readingOf, RECORDINGS, viewOf, type Scene } from './recordings.ts'

afterEach(() => void vi.restoreAllMocks())

/** Replays a cluster's recorded replies. `acksAt` returns the required number at a time, in a scene. */
function replay() {
  const state = { reply: '' as string | undefined, questions: 0 }
  const query = (): Promise<string> => {
    state.questions += 1
    const refusal = new AdapterError('NOPERM', { kind: 'refused', outcome: 'not-applied' })
    return state.reply === undefined ? Promise.reject(refusal) : Promise.resolve(state.reply)
  }
  const adapter: Partial<ClientAdapter> = { cluster: true, query }
  const successors = new Successors(adapter as ClientAdapter, 60_000, false)
  const now = vi.spyOn(systemClock, 'now')
  const acksAt = (atMs: number, scene: Scene): Promise<number> => {
    now.mockReturnValue(atMs)
    state.reply = scene.replies[0]
    return successors.requiredAcks('key', readingOf(scene).info)
  }
  return { state, acksAt }
}

/** Like {@link replay}, for a client with three Sentinel addresses. Those for which there is no view are silent. */
function replaySentinels() {
  const login = { primaryName: 'orders', username: undefined, password: undefined }
  const endpoints = [0, 1, 2].map((port) => ({ ...login, host: 'sentinel', port }))
  const adapter: Partial<ClientAdapter> = { cluster: false, sentinels: () => endpoints }
  const successors = new Successors(adapter as ClientAdapter, 60_000, false)
  const [now, ask] = [vi.spyOn(systemClock, 'now'), vi.spyOn(SentinelLink.prototype, 'view')]
  return (atMs: number, scene: Scene, views: readonly SentinelView[]): Promise<number> => {
    now.mockReturnValue(atMs)
    ask.mockImplementation(function (this: SentinelLink) {
      const view = views.find((_, port) => this.address === `sentinel:${String(port)}`)
      return view === undefined ? Promise.reject(new Error('no answer')) : Promise.resolve(view)
    })
    return successors.requiredAcks('key', readingOf(scene).info)
  }
}

/** Adds a prompt replica that only the primary lists. */
function withFurtherReplica(scene: Scene): Scene {
  return { ...scene, info: scene.info.replace(/^slave0:(.*)/m, '$&\r\nslave9:$1') }
}

describe.each(RECORDINGS)('the successors of a primary of $server', ({ cluster, sentinels }) => {
  test('are asked for at first and after an idle spell, but not while every replica is prompt', async () => {
    const { state, acksAt } = replay()
    const questions: number[] = []
    for (const atMs of [0, 20_000, 40_000, 80_000]) {
      expect(await acksAt(atMs, cluster.healthy)).toBe(1)
      questions.push(state.questions)
    }
    expect(questions).toEqual([1, 1, 1, 2])
  })

  test('include a replica that has just come online, until it proves to be loading a snapshot', async () => {
    const { acksAt } = replay()
    const info = cluster.healthy.info.replace(/,offset=\d+/, ',offset=0')
    const joining = {
      info,
      replies: cluster.healthy.replies.map((reply) => reply.replace(/ \d{13}( \d{13})/g, ' 0$1')),
    }
    expect([await acksAt(0, joining), await acksAt(3_000, joining), await acksAt(5_000, joining)]).toEqual([
      1, 1, 0,
    ])
  })

  test('include a prompt replica that cannot be promoted, since WAIT could count it for one that can', async () => {
    expect(await replay().acksAt(0, withFurtherReplica(cluster.healthy))).toBe(2)
  })

  test('keep a replica that has come and gone while the Sentinels were silent', async () => {
    const acksAt = replaySentinels()
    const { healthy } = sentinels
    expect(await acksAt(0, healthy, [viewOf(healthy)])).toBe(2)
    expect(await acksAt(60_000, withFurtherReplica(healthy), [])).toBe(3)
    expect(await acksAt(61_000, healthy, [])).toBe(3)
  })

  test('lose a replica on the word of two Sentinels, but not of one that has two addresses', async () => {
    const acksAt = replaySentinels()
    const view = viewOf(sentinels.dead)
    const peers = view.peers.map((peer, index) => (index === 0 ? new Map(peer).set('runid', 'first') : peer))
    expect(await acksAt(0, sentinels.dead, [view, view])).toBe(2)
    expect(await acksAt(1_000, sentinels.dead, [view, { ...view, peers }])).toBe(1)
  })

  test("follow the primary's list for a minute after the witness has refused", async () => {
    const { state, acksAt } = replay()
    expect(await acksAt(0, { ...cluster.healthy, replies: [] })).toBe(1)
    expect([await acksAt(59_000, cluster.justKilled), state.questions]).toEqual([0, 1])
    expect([await acksAt(61_000, cluster.justKilled), state.questions]).toEqual([1, 2])
  })
})
