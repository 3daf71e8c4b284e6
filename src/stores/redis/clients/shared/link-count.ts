/** The part of a client that is needed here. */
interface Emitter {
  on(event: string | symbol, listener: () => void): unknown
}

/** By client, how many losses of its link its events have told of. */
const losses = new WeakMap<Emitter, { count: number }>()

/**
 * A number that is another one when a client's link was re-established. `own`: the client's own counter. Some versions show
 * none: then the losses that the event `lost` tells of are counted, from the first question on.
 */
export function linkCount(client: Emitter, own: number | undefined, lost: string | symbol): number {
  if (typeof own === 'number') return own
  let told = losses.get(client)
  if (told === undefined) {
    const counter = { count: 0 }
    client.on(lost, () => {
      counter.count += 1
    })
    losses.set(client, counter)
    told = counter
  }
  return told.count
}
