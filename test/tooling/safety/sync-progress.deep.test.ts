/** Tests which part of a full sync counts as a fault. */
import { expect, test } from 'vitest'
import { SyncProgress, type AckRule } from '../../../safety/faults/sync-progress.ts'

/** A replica that waits for its snapshot, or the offset of one that is online. It is 0 while the replica loads. */
type Replica = 'waits' | number
type Step = readonly [at: number, ...replicas: Replica[]]

/** Returns for each step whether writes may be delayed. The primary's offset is 1,000 more than the time. */
function delays(rule: Partial<AckRule>, ...steps: Step[]): boolean[] {
  const progress = new SyncProgress({ acks: undefined, hasWitness: false, ...rule })
  return steps.map(([at, ...replicas]) => {
    const lines = replicas.map((replica, i) => {
      const state = replica === 'waits' ? 'wait_bgsave,offset=0' : `online,offset=${replica}`
      return `slave${i}:ip=127.0.0.1,port=${7_000 + i},state=${state},lag=0`
    })
    progress.observe([...lines, `master_repl_offset:${1_000 + at}`].join('\r\n'), at)
    return progress.delaysWrites
  })
}

test.each([false, true])('waiting for a snapshot is no fault (with a witness: %s)', (hasWitness) => {
  expect(delays({ hasWitness }, [0, 'waits', 'waits'])).toEqual([false])
  expect(delays({ hasWitness, acks: 'all' }, [0, 900, 'waits'])).toEqual([false])
})

test('loading a snapshot is a fault for 4 s and one reading', () => {
  expect(delays({}, [0, 'waits'], [100, 0], [5_100, 0], [5_101, 0])).toEqual([false, true, true, false])
})

test("beside a replica that is in sync, loading is a fault only with `acks: 'all'`", () => {
  expect(delays({ hasWitness: true }, [0, 900, 0])).toEqual([false])
  expect(delays({ hasWitness: true, acks: 'all' }, [0, 900, 0])).toEqual([true])
})

test('catching up is a fault only while writes need that replica', () => {
  const steps: Step[] = [
    [0, 'waits', 'waits'],
    [100, 500, 500],
    [200, 1_100, 600],
    [300, 1_200, 1_100],
  ]
  expect(delays({}, ...steps)).toEqual([false, true, false, false])
  expect(delays({ hasWitness: true }, ...steps)).toEqual([false, true, true, false])
})

test('with `acks` as a number, the whole sync is a fault if too few replicas remain', () => {
  expect(delays({ acks: 2 }, [0, 900, 'waits'])).toEqual([true])
  expect(delays({ acks: 1 }, [0, 900, 'waits'])).toEqual([false])
})
