import type { Engine, Hint, Subscription, Topic } from '../../../engine/engine.js'
import { amongNeighbours, type Wanted } from '../../commands/sibling-instances.js'
import type { QuorumLock } from './quorum.js'
import { typeOf } from '../../targets/target.js'

/**
 * Subscribes on all members, and wakes the listener once a majority has published, as it does when a holder
 * releases. Messages from a minority come from undoing a failed attempt, and would only trigger another.
 */
export function quorumTopic(lock: QuorumLock, wanted: Wanted): Pick<Engine, 'subscribe'> {
  return {
    subscribe: (_topic: Topic, listener: (hint: Hint) => void) =>
      amongNeighbours(wanted, listenToAll(lock, listener)),
  }
}

function listenToAll(lock: QuorumLock, listener: (hint: Hint) => void): Subscription {
  const told = new Set<number>()
  const up = new Set<number>()
  const hear = (index: number, hint: Hint): void => {
    if (hint === 'down') {
      told.delete(index)
      if (up.delete(index) && up.size === lock.quorum - 1) listener('down')
      return
    }
    if (hint === 'resync') up.add(index)
    told.add(index)
    if (told.size < lock.quorum) return
    told.clear()
    listener(hint === 'resync' ? 'resync' : 'one')
  }
  const subscriptions = lock.members.flatMap(({ runtime, target }, index) => {
    const topic = typeOf(target).topic(target)
    if (topic === undefined) return []
    return [
      runtime.commands.engine.subscribe(topic, (hint) => {
        hear(index, hint)
      }),
    ]
  })
  // If too many members have no messaging by design to leave a quorum, missing messages are not a fault.
  const silent = subscriptions.filter((subscription) => subscription.silent).length
  return {
    live: majorityLive(lock, subscriptions, up),
    ...(silent > lock.members.length - lock.quorum ? { silent: true } : {}),
    check: async () => {
      const answers = subscriptions.map(async (subscription) => (await subscription.check?.()) ?? true)
      return (await Promise.all(answers)).every(Boolean)
    },
    close: () => {
      for (const subscription of subscriptions) subscription.close()
    },
  }
}

function majorityLive(
  lock: QuorumLock,
  subscriptions: readonly Subscription[],
  up: Set<number>,
): Promise<boolean> {
  return new Promise((resolve) => {
    let down = 0
    subscriptions.forEach(({ live }, index) => {
      void live.then((isLive) => {
        if (isLive) up.add(index)
        else down += 1
        if (up.size >= lock.quorum) resolve(true)
        else if (down > lock.members.length - lock.quorum) resolve(false)
      })
    })
  })
}
