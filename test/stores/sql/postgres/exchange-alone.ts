/** What the comparisons of the exchange with the model share. */
import * as fc from 'fast-check'
import { vi } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { ManualClock } from '../../../../src/index.ts'
import type { ExchangeResult } from '../../../../src/stores/sql/dialects/postgres-exchange.ts'
import { Exchanges } from '../../../../src/stores/sql/rows/exchanges.ts'
import { RowRequest } from '../../../../src/stores/sql/rows/request.ts'
import { RowCache } from '../../../../src/stores/sql/rows/row-cache.ts'
import { RequestGroup, RowQueues } from '../../../../src/stores/sql/rows/row-queues.ts'
import { SendTracker } from '../../../../src/stores/sql/rows/send-tracker.ts'
import { RowStatements } from '../../../../src/stores/sql/rows/statements.ts'
import type { Table } from '../../../../src/stores/sql/table.ts'
import { rowIdOf } from '../../../../src/stores/sql/dialects/names.ts'
import type { RowOperation } from '../../../../src/stores/sql/rows/treatments.ts'

export function mostly<T>(usual: fc.Arbitrary<T>, ...rare: T[]): fc.Arbitrary<T> {
  return fc.oneof({ weight: 8, arbitrary: usual }, { weight: 1, arbitrary: fc.constantFrom(...rare) })
}

/** Offers a group to the statement alone, without the usual path behind it. */
export async function exchange(table: Table, name: string, group: readonly RowOperation[]) {
  const clock = new ManualClock()
  const statements = new RowStatements(table, clock, 1)
  const sent = vi.spyOn(statements, 'exchange')
  const exchanges = new Exchanges({
    table,
    clock,
    statements,
    connections: 1,
    cache: new RowCache(),
    queues: new RowQueues(clock, () => Promise.resolve(undefined)),
    onWakeUp: () => undefined,
  })
  const keys = [{ name, id: rowIdOf(name), isReservation: false }]
  const requests = group.map((operation) => new RowRequest(operation, new SendTracker(newDelivery(), clock)))
  exchanges.recordConflict(keys)
  await exchanges.try(new RequestGroup(keys, requests))
  const result = (await sent.mock.results[0]?.value) as ExchangeResult | undefined
  return { requests, nowMs: result?.found.nowMs ?? Date.now() }
}

/** Returns the requests that have a reply: releases first, then grants, then refusals. */
export function inOrderOfEffect(requests: readonly RowRequest[]): RowRequest[] {
  const rankOf = ({ operation, tracker }: RowRequest): number =>
    Number(operation.op.endsWith('.acquire')) + Number(!tracker.hasWritten)
  return requests.filter(({ settled }) => settled).sort((a, b) => rankOf(a) - rankOf(b))
}
