import * as lock from '../model/lock.js'
import * as mutex from '../model/mutex.js'
import * as readWrite from '../model/read-write.js'
import type { KeyState } from '../model/state.js'
import type { Handlers, InspectReply, SurveyOperation, SurveyReply } from '../operations.js'
import type { States } from './states.js'

const MOST = 100
const NONE: SurveyReply = { outcome: 'none' }

/** Looking at the store from outside. */
export const surveyHandlers: Handlers<SurveyOperation, [States], false> = {
  'survey.look': ({ name }, store) => {
    const state = store.read(name)
    const nowMs = store.clock.now()
    const { value } = state
    switch (value?.kind) {
      case 'lock': {
        const queue = state.fair?.owners.slice(0, MOST) ?? []
        const type = queue.length === 0 ? 'lock' : 'fair'
        return held(type, lock.inspect(state, { op: 'lock.inspect', name }, nowMs).reply, queue)
      }
      case 'read-write':
        return value.mode === 'read'
          ? held('read', readWrite.readInspect(state, { op: 'read.inspect', name }, nowMs).reply)
          : held('write', readWrite.writeInspect(state, { op: 'write.inspect', name }, nowMs).reply)
      case 'mutex':
        return held('mutex', mutex.inspect(state, { op: 'mutex.inspect', name }, nowMs).reply)
      case 'count':
        return permitsOf(state, store.clock.wall())
      default:
        return NONE
    }
  },
}

function held(
  type: 'lock' | 'fair' | 'read' | 'write' | 'mutex',
  seen: InspectReply,
  queue: readonly string[] = [],
): SurveyReply {
  return seen.outcome === 'held' ? { ...seen, type, queue } : NONE
}

function permitsOf({ permits = new Map<string, number>() }: KeyState, wallMs: number): SurveyReply {
  const out = [...permits].filter(([, untilMs]) => untilMs > wallMs).sort(([, one], [, other]) => one - other)
  const [first] = out
  if (first === undefined) return NONE
  const holders = new Map(out.slice(0, MOST).map(([id]) => [id, 1]))
  return { outcome: 'held', type: 'permits', ttlMs: Math.ceil(first[1] - wallMs), holders, queue: [] }
}
