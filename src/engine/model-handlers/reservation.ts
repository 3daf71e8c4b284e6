import { reserve } from '../model/reservation.js'
import type { Handlers, ReservationSet } from '../operations.js'
import type { States } from './states.js'

/** The reservation's operation on the store. */
export const reservationHandlers: Handlers<ReservationSet, [States], false> = {
  'reservation.set': (o, store) =>
    store.apply({ family: o.family, name: o.name }, (state, now) => reserve(state, o, now)),
}
