import { describe, expect, test } from 'vitest'
import { RequestRecords } from '../../../../../src/engine/model/request-records.js'
import { FREE, type KeyState } from '../../../../../src/engine/model/state.js'
import { AnsweredRequests } from '../../../../../src/stores/sql/rows/answered-requests.js'

const NAME = 'permits'

function noted(...requests: readonly string[]): KeyState {
  const notes = requests.reduce(
    (all, request) => all.with(request, { note: '-1', endMs: 60_000 }),
    new RequestRecords(),
  )
  return { ...FREE, value: { kind: 'count', count: 1 }, requests: notes }
}

function left(requests: AnsweredRequests, state: KeyState): readonly string[] {
  return Array.from(requests.prune(NAME, state).requests ?? [], ([request]) => request).sort()
}

describe('notes of requests in a row', () => {
  test('go when the request was sent once and its answer has come, and no others', () => {
    const requests = new AnsweredRequests()
    requests.begin({ name: NAME, request: 'a' }, 0)()
    requests.begin({ name: NAME, request: 'b' }, 0)
    expect(left(requests, noted('a', 'b', 'of others'))).toEqual(['b', 'of others'])
  })

  test('stay where a copy without an answer may still be on its way', () => {
    const requests = new AnsweredRequests()
    requests.begin({ name: NAME, request: 'a' }, 0)
    requests.begin({ name: NAME, request: 'a' }, 1_000)()
    expect(left(requests, noted('a'))).toEqual(['a'])
  })

  test('stay while what ends the request has no answer', () => {
    const requests = new AnsweredRequests()
    requests.begin({ name: NAME, request: 'a' }, 0)()
    const ended = requests.begin({ name: NAME, request: 'a' }, 10)
    expect(left(requests, noted('a'))).toEqual(['a'])
    ended()
    expect(left(requests, noted('a'))).toEqual([])
  })
})
