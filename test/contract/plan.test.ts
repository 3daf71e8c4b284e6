import { describe, expect, it, test } from 'vitest'
import { CLIENT_NAMES, FURTHER_CLIENTS, OBJECT_NAMES, PLAN, REACH, SAMPLE, TOPOLOGY_NAMES } from './plan.ts'
import { canBeSimulated, depthOf, runOf } from './plan.ts'

/** Every cell of the plan, with its object, client and topology. */
const cells = OBJECT_NAMES.flatMap((object) =>
  CLIENT_NAMES.map((client, column) => ({ object, client, topology: PLAN[object][column] })),
)

function pairs(one: readonly string[], other: readonly string[]): readonly string[] {
  return one.flatMap((first) => other.map((second) => `${first} and ${second}`))
}

describe('the contract test plan', () => {
  it('pairs each lock or synchronizer type with each client library, on a topology that the client supports', () => {
    expect(Object.keys(PLAN)).toEqual(OBJECT_NAMES)
    for (const object of OBJECT_NAMES) expect(PLAN[object]).toHaveLength(CLIENT_NAMES.length)
    const reached = cells.filter(({ client, topology }) =>
      (REACH[client] as readonly unknown[]).includes(topology),
    )
    expect(reached).toEqual(cells)
  })

  it('tests each lock or synchronizer type on each server topology', () => {
    const met = new Set(cells.map(({ object, topology }) => `${object} and ${String(topology)}`))
    expect(pairs(OBJECT_NAMES, TOPOLOGY_NAMES).filter((pair) => !met.has(pair))).toEqual([])
  })

  it('runs each client on each topology that it supports', () => {
    const met = new Set(cells.map(({ client, topology }) => `${client} and ${String(topology)}`))
    const wanted = CLIENT_NAMES.flatMap((client) => pairs([client], REACH[client]))
    expect(wanted.filter((pair) => !met.has(pair))).toEqual([])
  })
})

test('the integration tests cover each lock or synchronizer type, each client library and each server topology', () => {
  const sampled = cells.filter(({ object, client }) => SAMPLE[object] === client)
  expect(sampled.map(({ object }) => object)).toEqual(OBJECT_NAMES)
  expect(new Set(sampled.map(({ client }) => client))).toEqual(new Set(CLIENT_NAMES))
  expect(new Set(sampled.map(({ topology }) => topology))).toEqual(new Set(TOPOLOGY_NAMES))
})

test('the gate has the complete contract of each object, including the tests that depend on timing', () => {
  const complete = cells
    .filter(({ object, client }) => ['integration', 'full'].some((run) => run === runOf(object, client)))
    .filter(({ object, client }) => canBeSimulated(client) && depthOf(object, client) === 'complete')
  expect(complete.map(({ object }) => object)).toEqual(OBJECT_NAMES)
})

describe('the gate and the deep run together', () => {
  const selected = cells.filter(({ object, client }) =>
    [SAMPLE[object], ...FURTHER_CLIENTS[object]].includes(client),
  )

  it.each(OBJECT_NAMES)(
    'cover %s on each client library, on a cluster, with replicas and as a restricted user',
    (name) => {
      const own = selected.filter(({ object }) => object === name)
      const libraries = new Set(own.map(({ client }) => client.split(' ')[0]))
      expect(libraries).toEqual(new Set(['ioredis', 'node-redis', 'valkey-glide']))
      const topologies = own.map(({ topology }) => (topology === 'sentinel' ? 'replicas' : topology))
      expect(topologies).toEqual(expect.arrayContaining(['cluster', 'replicas', 'secure']))
    },
  )

  it.each(CLIENT_NAMES)('cover %s on each topology that this client supports', (name) => {
    const topologies = selected.filter(({ client }) => client === name).map(({ topology }) => topology)
    expect(new Set(topologies)).toEqual(new Set(REACH[name]))
  })
})
