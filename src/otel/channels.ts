import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { HoldfastEvents } from '../diagnostics.js'
import { shielded } from './shielded.js'

/** Event listeners by channel name. */
export type Listeners = {
  readonly [Name in keyof HoldfastEvents]?: (event: HoldfastEvents[Name]) => void
}

/** A consumer of events. */
export interface Observer {
  readonly listeners: Listeners
  /** Finishes anything still open; no more events follow. */
  end(): void
}

/** Subscribes an observer. Returns a function that stops it. */
export function listen(observer: Observer): () => void {
  const listeners = Object.entries(observer.listeners) as readonly (readonly [string, Listener])[]
  const stops = listeners.map(([channel, listener]) => hear(channel, listener))
  return () => {
    for (const stop of stops) stop()
    shielded(() => {
      observer.end()
    })
  }
}

type Listener = (event: object) => void

function hear(channel: string, listener: Listener): () => void {
  const onMessage = (message: unknown): void => {
    shielded(() => {
      listener(message as object)
    })
  }
  // Events are cheaper on this channel. A copy of Holdfast's first version in the same process does not
  // publish on it, but its events lack the required fields anyway.
  const listed = `${channel}:listed`
  subscribe(listed, onMessage)
  return () => {
    unsubscribe(listed, onMessage)
  }
}
