import type { Engine, WakeHint, Subscription, Topic } from '../../../engine/engine.js'
import { registerSibling, type Contender } from '../../commands/sibling-instances.js'
import type { QuorumLockConfig } from './quorum.js'
import { typeOf } from '../../targets/target.js'

/**
 * Subscribes on all members, and wakes the listener once a majority has published, as it does when a holder
 * releases. Messages from a minority come from undoing a failed attempt, and would only trigger another.
 */
export function quorumPubSub(lock: QuorumLockConfig, contender: Contender): Pick<Engine, 'subscribe'> {
  return {
    subscribe: (_topic: Topic, listener: (hint: WakeHint) => void) =>
      registerSibling(contender, subscribeOnAllMembers(lock, listener)),
  }
}

function subscribeOnAllMembers(lock: QuorumLockConfig, listener: (hint: WakeHint) => void): Subscription {
  const notified = new Set<number>()
  const subscribed = new Set<number>()
  const onHint = (index: number, hint: WakeHint): void => {
    if (hint === 'down') {
      notified.delete(index)
      if (subscribed.delete(index) && subscribed.size === lock.quorum - 1) listener('down')
      return
    }
    if (hint === 'resync') subscribed.add(index)
    notified.add(index)
    if (notified.size < lock.quorum) return
    notified.clear()
    listener(hint === 'resync' ? 'resync' : 'one')
  }
  const subscriptions = lock.members.flatMap(({ runtime, target }, index) => {
    const topic = typeOf(target).topic(target)
    if (topic === undefined) return []
    return [
      runtime.commands.engine.subscribe(topic, (hint) => {
        onHint(index, hint)
      }),
    ]
  })
  // If too many members have no messaging by design to leave a quorum, missing messages are not a fault.
  const silent = subscriptions.filter((subscription) => subscription.silent).length
  return {
    live: whenMajoritySubscribed(lock, subscriptions, subscribed),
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

function whenMajoritySubscribed(
  lock: QuorumLockConfig,
  subscriptions: readonly Subscription[],
  subscribed: Set<number>,
): Promise<boolean> {
  return new Promise((resolve) => {
    let failedCount = 0
    subscriptions.forEach(({ live }, index) => {
      void live.then((isLive) => {
        if (isLive) subscribed.add(index)
        else failedCount += 1
        if (subscribed.size >= lock.quorum) resolve(true)
        else if (failedCount > lock.members.length - lock.quorum) resolve(false)
      })
    })
  })
}
