import type { Engine, WakeNotification, Subscription, Topic } from '../../../engine/engine.ts'
import { registerSibling, type Contender } from '../../commands/sibling-instances.ts'
import type { QuorumLockConfig } from './quorum.ts'
import { typeOf } from '../../targets/target.ts'

/**
 * Creates the pub/sub interface of a quorum lock. It subscribes on every member server, and wakes the
 * listener only after a majority of them has published a release. Releases on fewer servers come from the
 * rollback of a failed attempt, so retrying after them would fail too.
 */
export function createQuorumPubSub(lock: QuorumLockConfig, contender: Contender): Pick<Engine, 'subscribe'> {
  return {
    subscribe: (_topic: Topic, listener: (notification: WakeNotification) => void) =>
      registerSibling(contender, subscribeOnAllMembers(lock, listener)),
  }
}

function subscribeOnAllMembers(
  lock: QuorumLockConfig,
  listener: (notification: WakeNotification) => void,
): Subscription {
  const notifiedMembers = new Set<number>()
  const subscribedMembers = new Set<number>()
  const onMemberNotification = (index: number, notification: WakeNotification): void => {
    if (notification === 'down') {
      notifiedMembers.delete(index)
      if (subscribedMembers.delete(index) && subscribedMembers.size === lock.quorum - 1) listener('down')
      return
    }
    if (notification === 'resync') subscribedMembers.add(index)
    notifiedMembers.add(index)
    if (notifiedMembers.size < lock.quorum) return
    notifiedMembers.clear()
    listener(notification === 'resync' ? 'resync' : 'one')
  }
  const subscriptions = lock.members.flatMap(({ runtime, target }, index) => {
    const topic = typeOf(target).topic(target)
    if (topic === undefined) return []
    return [
      runtime.commands.engine.subscribe(topic, (notification) => {
        onMemberNotification(index, notification)
      }),
    ]
  })
  // Count the servers that never publish releases. If too few servers remain for a majority, the subscription
  // can never work. That is expected, so it is marked `silent` and causes no diagnostic event.
  const nonPublishingMemberCount = subscriptions.filter((subscription) => subscription.silent).length
  return {
    live: whenMajoritySubscribed(lock, subscriptions, subscribedMembers),
    ...(nonPublishingMemberCount > lock.members.length - lock.quorum ? { silent: true } : {}),
    check: async () => {
      const connectionChecks = subscriptions.map(
        async (subscription) => (await subscription.check?.()) ?? true,
      )
      return (await Promise.all(connectionChecks)).every(Boolean)
    },
    close: () => {
      for (const subscription of subscriptions) subscription.close()
    },
  }
}

function whenMajoritySubscribed(
  lock: QuorumLockConfig,
  subscriptions: readonly Subscription[],
  subscribedMembers: Set<number>,
): Promise<boolean> {
  return new Promise((resolve) => {
    let failedSubscriptionCount = 0
    subscriptions.forEach(({ live }, index) => {
      void live.then((isLive) => {
        if (isLive) subscribedMembers.add(index)
        else failedSubscriptionCount += 1
        if (subscribedMembers.size >= lock.quorum) resolve(true)
        else if (failedSubscriptionCount > lock.members.length - lock.quorum) resolve(false)
      })
    })
  })
}
