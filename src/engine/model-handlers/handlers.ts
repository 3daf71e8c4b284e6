import type {
  FairOperation,
  FencedOperation,
  Handlers,
  LatchOperation,
  LockOperation,
  MultiOperation,
  MutexOperation,
  PermitsOperation,
  ReadWriteOperation,
  ReservationSet,
  SemaphoreOperation,
  SpinOperation,
  SurveyOperation,
} from '../operations.js'
import { fairHandlers } from './fair.js'
import { fencedHandlers } from './fenced.js'
import { latchHandlers } from './latch.js'
import { lockHandlers } from './lock.js'
import { multiHandlers } from './multi.js'
import { mutexHandlers } from './mutex.js'
import { permitsHandlers } from './permits.js'
import { readWriteHandlers } from './read-write.js'
import { reservationHandlers } from './reservation.js'
import { semaphoreHandlers } from './semaphore.js'
import { spinHandlers } from './spin.js'
import type { States } from './states.js'
import { surveyHandlers } from './survey.js'

/** The operations of all objects, which work on the states of names alone. */
export type ObjectOperation =
  | FairOperation
  | FencedOperation
  | LatchOperation
  | LockOperation
  | MultiOperation
  | MutexOperation
  | PermitsOperation
  | ReadWriteOperation
  | ReservationSet
  | SemaphoreOperation
  | SpinOperation
  | SurveyOperation

/** How each is done: by its model, wherever the states are kept. */
export const objectHandlers: Handlers<ObjectOperation, [States], false> = {
  ...fairHandlers,
  ...fencedHandlers,
  ...latchHandlers,
  ...lockHandlers,
  ...multiHandlers,
  ...mutexHandlers,
  ...permitsHandlers,
  ...readWriteHandlers,
  ...reservationHandlers,
  ...semaphoreHandlers,
  ...spinHandlers,
  ...surveyHandlers,
}
