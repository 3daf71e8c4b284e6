import type { Case } from '../support/case.js'
import { contention } from './contention.js'
import { crowd } from './crowd.js'
import { distant } from './distant.js'
import { fleet } from './fleet.js'
import { concurrent, sequential, variants } from './free-locks.js'
import { growth } from './growth.js'
import { handOver } from './hand-over.js'
import { held } from './held.js'
import { latency } from './latency.js'
import { permits } from './permits.js'
import { service } from './service.js'
import { sql } from './sql.js'
import { sqlite } from './sqlite.js'
import { traffic } from './traffic.js'
import { zookeeper } from './zookeeper.js'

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
  handOver,
  distant,
  held,
  sql,
  sqlite,
  zookeeper,
  growth,
]
