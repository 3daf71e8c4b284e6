import * as fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import {
  judgeCluster,
  parseClusterNodes,
  ClusterWitness,
  type ClusterNode,
} from '../../../../../../src/stores/redis/replication/witnesses/cluster.ts'
import { AdapterError, type ClientAdapter } from '../../../../../../src/stores/redis/clients/adapter.ts'
import { readingOf, RECORDINGS, type Scene } from './recordings.ts'

const nodesOf = ({ replies: [reply = ''] }: Scene) => parseClusterNodes(reply)
const judge = (scene: Scene) => judgeCluster(nodesOf(scene), { ...readingOf(scene), known: 1 }, 0)
const questionIn = (scene: Scene) => ({ ...readingOf(scene), key: '', known: 0, hasJustLostReplica: false })

function witnessReplying(...replies: string[]): ClusterWitness {
  const adapter: Partial<ClientAdapter> = { query: () => Promise.resolve(replies.shift() ?? null) }
  return new ClusterWitness(adapter as ClientAdapter, 60_000)
}

describe.each(RECORDINGS)('the witness in a cluster of $server', ({ cluster }) => {
  test.for([
    ['a healthy replica', 'healthy', 1],
    ['a replica that fell silent with the other primaries', 'cut', 1],
    ['the known replicas of a node that was demoted', 'demoted', 1],
    ['no replica that the other primaries have outlived', 'dead', 0],
  ] as const)('counts %s', ([, scene, promotable]) => {
    expect(judge(cluster[scene])).toEqual({ known: 1, promotable })
  })

  // A link that the primary is still trying to open shows as `connected`.
  test.for(['disconnected', 'connected'])(
    'counts a lost replica whose link shows as %s, even in a new process, until the others have outlived it',
    async (link) => {
      const lost = cluster.justKilled.replies.join().replace('disconnected', link)
      const witness = witnessReplying(lost, lost, ...cluster.dead.replies)
      const ask = (known: number) => witness.ask({ ...questionIn(cluster.justKilled), known })
      expect([await ask(0), await ask(1), await ask(1)]).toMatchObject(
        [1, 1, 0].map((promotable) => ({ promotable })),
      )
    },
  )

  test('counts a replica that joined and was lost while the process was idle', async () => {
    const lost = cluster.justKilled.replies.join()
    const witness = witnessReplying(lost.replace(/^.* disconnected$/m, ''), lost)
    const ask = () => witness.ask(questionIn(cluster.justKilled))
    expect([await ask(), await ask()]).toMatchObject([{ promotable: 0 }, { promotable: 1 }])
  })

  test.for(['wait_bgsave', 'online'])(
    'lets a new process go on at once without a replica that is listed as %s but not in sync',
    async (state) => {
      const info = cluster.healthy.info.replace(/state=online,offset=\d+/, `state=${state},offset=0`)
      const witness = witnessReplying(cluster.healthy.replies.join().replace(/ \d{13}( \d{13})/g, ' 0$1'))
      expect(await witness.ask(questionIn({ info, replies: [] }))).toEqual({ known: 1, promotable: 0 })
    },
  )

  test('remembers that a replica has just left the list, even if CLUSTER NODES then fails', async () => {
    const withoutPings = cluster.healthy.replies.join().replace(/ \d{13}( \d{13})/g, ' 0$1')
    const query = vi.fn<ClientAdapter['query']>().mockResolvedValue(withoutPings)
    const adapter: Partial<ClientAdapter> = { query }
    const witness = new ClusterWitness(adapter as ClientAdapter, 60_000)
    const question = { ...readingOf(cluster.justKilled), key: '', known: 1 }
    query.mockRejectedValueOnce(new AdapterError('gone', { kind: 'connection', outcome: 'not-applied' }))
    await expect(witness.ask({ ...question, hasJustLostReplica: true })).rejects.toThrow('gone')
    expect(await witness.ask({ ...question, hasJustLostReplica: false })).toEqual({ known: 1, promotable: 1 })
  })

  test('is absent with one shard', () => {
    expect(judge(cluster.oneShard)).toBe('absent')
  })

  test('writes off a replica that answers but is not in sync only after a later answer of another primary', () => {
    const nodes = nodesOf(cluster.healthy).map((node) => ({ ...node, pingAtMs: 0 }))
    const nowMs = Math.max(...nodes.map(({ pongAtMs }) => pongAtMs))
    const verdicts = [nowMs, nowMs - 60_000].map((lostAtMs) =>
      judgeCluster(nodes, { inSync: 0, known: 1 }, lostAtMs),
    )
    expect(verdicts).toMatchObject([{ promotable: 1 }, { promotable: 0 }])
  })

  test('reads a damaged reply without inventing a node or a time', async () => {
    const [reply = ''] = cluster.healthy.replies
    const damage = fc.tuple(fc.nat(reply.length), fc.nat(80), fc.string())
    await fc.assert(
      fc.property(damage, ([at, length, text]) => {
        const nodes = parseClusterNodes(reply.slice(0, at) + text + reply.slice(at + length))
        expect(nodes.length).toBeLessThanOrEqual(6)
        expect(nodes.flatMap(({ pingAtMs, pongAtMs }) => [pingAtMs, pongAtMs])).not.toContain(NaN)
      }),
      { seed: 1 },
    )
  })
})

test.for([
  [2, 1],
  [3, 1],
  [4, 1],
  [5, 2],
  [6, 2],
  [7, 3],
] as const)('with %i shards, it takes %i other primaries to write off a replica', ([shards, needed]) => {
  const node = {
    id: 'me',
    isMyself: false,
    address: '',
    primaryId: undefined,
    pingAtMs: 0,
    pongAtMs: 0,
    hasSlots: true,
  }
  const withAnswering = (count: number): readonly ClusterNode[] => [
    { ...node, isMyself: true },
    { ...node, id: 'replica', primaryId: 'me', pingAtMs: 1_000, hasSlots: false },
    ...Array.from({ length: shards - 1 }, (_, index) => ({
      ...node,
      id: String(index),
      pongAtMs: index < count ? 9_000 : 900,
    })),
  ]
  const verdicts = [needed - 1, needed].map((count) =>
    judgeCluster(withAnswering(count), { inSync: 0, known: 1 }, 0),
  )
  expect(verdicts).toMatchObject([{ promotable: 1 }, { promotable: 0 }])
})
