import { setImmediate } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { ClientAdapter } from '../../../../../../src/stores/redis/clients/adapter.ts'
import {
  AddressRule,
  judgeAddress,
  type AddressHistory,
} from '../../../../../../src/stores/redis/replication/witnesses/address.ts'
import { countJoining } from '../../../../../../src/stores/redis/replication/witnesses/witness.ts'
import { systemClock } from '../../../../../../src/util/clock.ts'
import { readingOf, RECORDINGS, type Scene } from './recordings.ts'

function judge(
  scene: Scene,
  history: Partial<AddressHistory & { unconfirmedMs: number }> = {},
  needsAll = false,
) {
  const reading = readingOf(scene)
  const joining = countJoining(reading, history.unconfirmedMs ?? 0, needsAll)
  return judgeAddress(reading.info, reading, { hasSeenReplica: history.hasSeenReplica, joining })
}

describe.each(RECORDINGS)('the rule for one address on $server', ({ address }) => {
  const edited = (from: RegExp, to: string): Scene => ({
    info: address.healthy.info.replace(from, to),
    replies: [],
  })

  test('opens no connection for a lone server, or while a replica is prompt', () => {
    expect(judge(address.lone)).toEqual({ replicas: 0, mustCheckAddress: false })
    expect(judge(address.healthy)).toEqual({ replicas: 2, mustCheckAddress: false })
  })

  test('keeps counting silent replicas, and checks the address', () => {
    expect(judge(address.silent)).toEqual({ replicas: 2, mustCheckAddress: true })
  })

  test('checks the address once the replicas are gone, unless the process has only ever seen none', () => {
    const checks = [undefined, true, false].map(
      (hasSeenReplica) => judge(address.dropped, { hasSeenReplica }).mustCheckAddress,
    )
    expect(checks).toEqual([true, true, false])
  })

  test('checks the address after it has seen a replica, even if a restart or the kind of server hides the backlog', () => {
    const withoutField = {
      ...address.dropped,
      info: address.dropped.info.replace(/repl_backlog_active.*/, ''),
    }
    for (const scene of [address.lone, withoutField])
      expect(judge(scene, { hasSeenReplica: true }).mustCheckAddress).toBe(true)
  })

  test.for(['', 'state=stable_sync,'])("counts replicas whose state is given as '%s'", (state) => {
    expect(judge(edited(/state=online,/g, state)).replicas).toBe(2)
  })

  const unlisted = (lines: RegExp): Scene => edited(lines, '')
  const [one, none] = [unlisted(/slave1:.*/), unlisted(/slave\d:.*/g)]
  const otherServer = { ...none, info: none.info.replace('master_replid:', 'master_replid:other') }
  test.for<[string, Scene[], number, number]>([
    ['both replicas leave at once', [address.healthy, none], 59, 1],
    ['both replicas leave in turn', [address.healthy, one, none], 29, 1],
    ['both replicas have been gone for a minute', [address.healthy, none], 61, 0],
    ['its only replica leaves', [one, none], 1, 0],
    ['it has replaced the server that had them', [address.healthy, otherServer], 1, 0],
  ])('waits for the right number after %s', async ([, scenes, secondsApart, acks]) => {
    let nowMs = 0
    const now = vi.spyOn(systemClock, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => now.mockRestore())
    // In a cluster, the address is not checked.
    const rule = new AddressRule({ cluster: true } as ClientAdapter, 1, false)
    const results = []
    for (const reading of scenes.map(readingOf)) {
      results.push(await rule.requiredAcks(reading.info, reading, 0))
      nowMs += secondsApart * 1_000
    }
    expect(results.at(-1)).toBe(acks)
  })

  test.for([
    ['the same server', 'dropped', /^0$/],
    ['another server', 'lone', /leads to another server/],
  ] as const)(
    'lets the next call know that an overdue check has reached %s',
    async ([, reached, outcome]) => {
      let open = (): void => undefined
      const ready = new Promise<void>((resolve) => (open = resolve))
      const command = () => Promise.resolve(address[reached].info)
      const adapter: Partial<ClientAdapter> = {
        openPrimary: () => ({ ready, isOpen: true, command, close: () => undefined }),
        onReadonly: () => undefined,
      }
      const rule = new AddressRule(adapter as ClientAdapter, 1, false)
      const reading = readingOf(address.dropped)
      const requiredAcks = () => rule.requiredAcks(reading.info, reading, 0).then(String, String)
      expect(await requiredAcks()).toMatch(/no answer within/)
      open()
      await setImmediate()
      expect(await requiredAcks()).toMatch(outcome)
    },
  )

  test('stops counting a replica that keeps confirming nothing', () => {
    const loading = edited(/,offset=\d+/, ',offset=0')
    expect([0, 5_000].map((unconfirmedMs) => judge(loading, { unconfirmedMs }, true).replicas)).toEqual([
      2, 1,
    ])
  })

  test('by default, counts a replica that has confirmed nothing only while no other has', () => {
    const scenes = [/,offset=\d+/, /,offset=\d+/g].map((offsets) => edited(offsets, ',offset=0'))
    expect(scenes.map((scene) => judge(scene).replicas)).toEqual([1, 2])
  })

  test("leaves out a tool that only reads the stream, but not a service's placeholder", () => {
    const tool = edited(/port=\d+,state=online,offset=\d+/, 'port=0,state=online,offset=0')
    const placeholder = { ...tool, info: tool.info.replace(/master_repl_offset.*/, '') }
    expect([tool, placeholder].map((scene) => judge(scene, { unconfirmedMs: 0 }, true).replicas)).toEqual([
      1, 2,
    ])
    expect(judge(placeholder, { unconfirmedMs: 5_000 }).replicas).toBe(2)
  })
})
