/** The part of a client that is needed here. */
interface ClientEmitter {
  on(event: string, listener: () => void): unknown
  off(event: string, listener: () => void): unknown
}

/** The listeners for one client, and how to stop listening to it. */
interface ListenerGroup {
  readonly listeners: Set<{ readonly listener: () => void }>
  readonly detach: () => void
}

/** By client, and by the events that they want to hear of. */
const groupsByClient = new WeakMap<ClientEmitter, Map<readonly string[], ListenerGroup>>()

/**
 * Calls back whenever a client says by one of these events that its links have changed. However many want to know, the
 * client gets one listener for each event; `events` is the same list each time. Returns how to stop.
 */
export function onClientEvents(
  client: ClientEmitter,
  events: readonly string[],
  listener: () => void,
): () => void {
  const groups = groupsByClient.get(client) ?? new Map<readonly string[], ListenerGroup>()
  groupsByClient.set(client, groups)
  const group = groups.get(events) ?? attachGroup(client, events)
  groups.set(events, group)
  const { listeners, detach } = group
  const entry = { listener }
  listeners.add(entry)
  return () => {
    if (!listeners.delete(entry) || listeners.size > 0) return
    groups.delete(events)
    detach()
  }
}

function attachGroup(client: ClientEmitter, events: readonly string[]): ListenerGroup {
  const listeners: ListenerGroup['listeners'] = new Set()
  const notify = (): void => {
    for (const { listener } of listeners) listener()
  }
  for (const event of events) client.on(event, notify)
  const detach = (): void => {
    for (const event of events) client.off(event, notify)
  }
  return { listeners, detach }
}
