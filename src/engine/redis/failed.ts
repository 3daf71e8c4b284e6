import { EngineError } from '../engine.js'
import type { ForeignReply } from '../operations.js'
import { PortError } from './clients/port.js'

const FOREIGN: ForeignReply = { outcome: 'foreign' }

/** Turns a port's error into the reply or the error that the runtime knows. @throws EngineError */
export function failed(error: unknown): ForeignReply {
  if (!(error instanceof PortError))
    throw new EngineError('The client failed', { kind: 'refused', outcome: 'unknown', cause: error })
  switch (error.kind) {
    case 'wrong-type':
      return FOREIGN
    case 'connection':
    case 'unavailable':
      throw new EngineError(error.message, {
        kind: 'unavailable',
        outcome: error.outcome,
        cause: error.cause ?? error,
      })
    default:
      throw new EngineError(error.message, {
        kind: error.kind,
        outcome: error.outcome,
        cause: error.cause ?? error,
      })
  }
}
