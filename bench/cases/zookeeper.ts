/** Compares `lock` on ZooKeeper with Curator. */
import { startZookeeper } from '../../test/support/zookeeper/server.ts'
import { ensureZookeeper } from '../../tools/servers/zookeeper.mjs'
import { LOCK } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { CURATOR, startCurator } from '../support/curator.ts'
import { Workers } from '../support/processes.ts'
import { median } from '../support/statistics.ts'
import { joinTables, tabulate, type Table } from '../support/table.ts'
import { wakeUpMetric } from '../support/timeline.ts'
import { takeTurns, type TurnsOptions } from '../support/turns.ts'

const HOLD_MS = 50
const SLICES_PER_ROUND = 4

async function measure(bench: BenchContext): Promise<Table> {
  await ensureZookeeper()
  await using server = await startZookeeper()
  await using workers = new Workers(2)
  await using curator = await startCurator(server.port, 2)
  const run = (options: Omit<TurnsOptions, 'url'>) =>
    interleave([{ ...LOCK, client: 'ZooKeeper' }, CURATOR], bench, (contender) =>
      takeTurns(contender === CURATOR ? curator : workers, contender, { ...options, url: server.url }),
    )
  const free = await run({ processes: 1, holdMs: 0, sliceMs: bench.sliceMs })
  const contended = await run({ processes: 2, holdMs: HOLD_MS, sliceMs: bench.sliceMs * SLICES_PER_ROUND })
  return joinTables([
    tabulate(free, [
      {
        name: 'pairs/s, one caller',
        decimals: 0,
        better: 'higher',
        of: (rounds) => median(rounds.map(({ granted }) => granted)),
      },
    ]),
    tabulate(contended, [wakeUpMetric(50, 1)]),
  ])
}

export const zookeeper: Case = {
  name: 'zookeeper',
  title: 'ZooKeeper',
  description: `The server has its default durability. For the wake-up time, two processes take turns with holds of ${HOLD_MS} ms.
After a notification, Holdfast lists the queue again, because other holders may have joined the one that released.`,
  workloads: [{ title: 'one server', measure }],
}
