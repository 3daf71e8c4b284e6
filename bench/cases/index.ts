import type { Case } from '../support/case.ts'
import { contention } from './contention.ts'
import { crowd } from './crowd.ts'
import { distant } from './distant.ts'
import { fleet } from './fleet.ts'
import { concurrent, sequential, variants } from './free-locks.ts'
import { growth } from './growth.ts'
import { handOver } from './hand-over.ts'
import { held } from './held.ts'
import { latency } from './latency.ts'
import { overload } from './overload.ts'
import { permits } from './permits.ts'
import { service } from './service.ts'
import { sql } from './sql.ts'
import { sqlite } from './sqlite.ts'
import { traffic } from './traffic.ts'
import { zookeeper } from './zookeeper.ts'

/** In the order of docs/design/benchmarks.md. */
export const CASES: readonly Case[] = [
  service,
  sequential,
  concurrent,
  variants,
  latency,
  permits,
  crowd,
  contention,
  fleet,
  traffic,
  overload,
  handOver,
  distant,
  held,
  sql,
  sqlite,
  zookeeper,
  growth,
]
