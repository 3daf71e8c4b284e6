import { Subscriber, type LinkErrors, type OpenLink } from '../../../../engine/subscriptions/subscriber.js'
import type { SubscriberEvents } from '../../../../engine/subscriptions/subscriber-port.js'
import { replyCode, subscriberClosed, toPortError } from '../errors.js'

const ERRORS: LinkErrors = {
  refused: (error) => replyCode(error) !== undefined,
  told: (error) => toPortError({ error, unbroken: false, cluster: false }),
  closed: subscriberClosed,
}

/** Keeps channels subscribed over links of a client for Redis. */
export function redisSubscriber(open: OpenLink, events: SubscriberEvents): Subscriber {
  return new Subscriber(open, events, ERRORS)
}
