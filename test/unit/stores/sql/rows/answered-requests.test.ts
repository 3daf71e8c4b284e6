import { describe, expect, test } from 'vitest'
import { RequestRecords } from '../../../../../src/engine/model/request-records.ts'
import { FREE, type KeyState } from '../../../../../src/engine/model/state.ts'
import { AnsweredRequests } from '../../../../../src/stores/sql/rows/answered-requests.ts'

const NAME = 'permits'

function withRecords(...requests: readonly string[]): KeyState {
  const records = requests.reduce(
    (all, request) => all.with(request, { note: '-1', endMs: 60_000 }),
    new RequestRecords(),
  )
  return { ...FREE, value: { kind: 'count', count: 1 }, requests: records }
}

function remainingAfterPrune(requests: AnsweredRequests, state: KeyState): readonly string[] {
  return Array.from(requests.prune(NAME, state).requests ?? [], ([request]) => request).sort()
}

describe('idempotency records in a SQL row', () => {
  test('are removed early only when their request was sent once and has been answered', () => {
    const requests = new AnsweredRequests()
    requests.begin({ name: NAME, request: 'a' }, 0)()
    requests.begin({ name: NAME, request: 'b' }, 0)
    expect(remainingAfterPrune(requests, withRecords('a', 'b', 'of others'))).toEqual(['b', 'of others'])
  })

  test('are kept while an unanswered duplicate may still be in flight', () => {
    const requests = new AnsweredRequests()
    requests.begin({ name: NAME, request: 'a' }, 0)
    requests.begin({ name: NAME, request: 'a' }, 1_000)()
    expect(remainingAfterPrune(requests, withRecords('a'))).toEqual(['a'])
  })

  test('are kept while a later command with the same request id is unanswered', () => {
    const requests = new AnsweredRequests()
    requests.begin({ name: NAME, request: 'a' }, 0)()
    const ended = requests.begin({ name: NAME, request: 'a' }, 10)
    expect(remainingAfterPrune(requests, withRecords('a'))).toEqual(['a'])
    ended()
    expect(remainingAfterPrune(requests, withRecords('a'))).toEqual([])
  })
})
