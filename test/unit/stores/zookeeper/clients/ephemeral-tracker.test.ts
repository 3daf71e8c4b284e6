import { setImmediate as tick } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { ZooKeeperError } from '../../../../../src/stores/zookeeper/clients/errors.ts'
import { EphemeralTracker } from '../../../../../src/stores/zookeeper/clients/ephemeral-tracker.ts'
import type { MultiOp } from '../../../../../src/stores/zookeeper/clients/session.ts'

const NODE = '/job/lock-0000000007'
const create = (): MultiOp => ({
  op: 'create',
  path: '/job/lock-',
  data: Buffer.alloc(0),
  mode: 'ephemeral-sequential',
})
const lost = new ZooKeeperError('ConnectionLoss', 'lost', { outcome: 'unknown' })

type Write = readonly [readonly MultiOp[], ZooKeeperError | 'applied' | 'in flight']
const created: Write = [[create()], 'applied']
const remove: MultiOp = { op: 'delete', path: NODE }

async function record(tracker: EphemeralTracker, [steps, outcome]: Write): Promise<void> {
  const reply = new Promise<{ path: string }[]>((resolve, reject) => {
    if (outcome === 'applied') resolve([{ path: NODE }])
    else if (outcome !== 'in flight') reject(outcome)
  })
  tracker.track(steps, reply)
  await tick()
}

it.each<[string, readonly Write[], boolean]>([
  ['was created', [created], false],
  ['is being created', [[[create()], 'in flight']], false],
  ['may have been created', [[[create()], lost]], false],
  ['may have been deleted', [created, [[remove], lost]], false],
  ['could not be deleted', [created, [[remove], new ZooKeeperError('NoAuth', 'refused')]], false],
  ['was deleted', [created, [[remove], 'applied']], true],
  [
    'another client had deleted',
    [
      created,
      [
        [
          { op: 'check', path: '/other' },
          { op: 'check', path: NODE },
        ],
        new ZooKeeperError('NoNode', 'gone', { opIndex: 1 }),
      ],
    ],
    true,
  ],
])(
  'EphemeralTracker reports a node as restored only if the node is known to have been deleted (the node %s)',
  async (_case, writes, isRestored) => {
    const tracker = new EphemeralTracker()
    for (const write of writes) await record(tracker, write)
    expect(tracker.audit()([NODE])).toEqual(isRestored ? [NODE] : [])
  },
)

it('EphemeralTracker detects a deleted node that reappears, even if its creation was never acknowledged', async () => {
  const tracker = new EphemeralTracker()
  await record(tracker, [[create()], lost])
  expect([tracker.audit()([NODE]), tracker.audit()([NODE])]).toEqual([[], []])
  await record(tracker, [[remove], 'applied'])
  expect(tracker.audit()([NODE])).toEqual([NODE])
})
