/** The part of a client that is needed here. */
interface Emitter {
  on(event: string, listener: () => void): unknown
  off(event: string, listener: () => void): unknown
}

/** The listeners for one client, and how to stop listening to it. */
interface Audience {
  readonly told: Set<{ readonly changed: () => void }>
  readonly leave: () => void
}

/** By client, and by the events that they want to hear of. */
const audiences = new WeakMap<Emitter, Map<readonly string[], Audience>>()

/**
 * Calls back whenever a client says by one of these events that its links have changed. However many want to know, the
 * client gets one listener for each event; `events` is the same list each time. Returns how to stop.
 */
export function onLinkChange(client: Emitter, events: readonly string[], changed: () => void): () => void {
  const ofClient = audiences.get(client) ?? new Map<readonly string[], Audience>()
  audiences.set(client, ofClient)
  const audience = ofClient.get(events) ?? attend(client, events)
  ofClient.set(events, audience)
  const { told, leave } = audience
  const entry = { changed }
  told.add(entry)
  return () => {
    if (!told.delete(entry) || told.size > 0) return
    ofClient.delete(events)
    leave()
  }
}

function attend(client: Emitter, events: readonly string[]): Audience {
  const told: Audience['told'] = new Set()
  const tell = (): void => {
    for (const { changed } of told) changed()
  }
  for (const event of events) client.on(event, tell)
  const leave = (): void => {
    for (const event of events) client.off(event, tell)
  }
  return { told, leave }
}
