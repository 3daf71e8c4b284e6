import type { Holdfast } from 'holdfast'

/** Each function makes one attempt to take one kind of object with a lease. */
export const OBJECTS: Readonly<Record<string, (holdfast: Holdfast, name: string) => Promise<unknown>>> = {
  lock: (holdfast, name) => holdfast.lock(name).tryAcquire(),
  mutex: (holdfast, name) => holdfast.mutex(name).tryAcquire(),
  'spin lock': (holdfast, name) => holdfast.spinLock(name).tryAcquire(),
  'fair lock': (holdfast, name) => holdfast.fairLock(name).tryAcquire(),
  'fenced lock': (holdfast, name) => holdfast.fencedLock(name).tryAcquire(),
  reader: (holdfast, name) => holdfast.readWriteLock(name).read.tryAcquire(),
  writer: (holdfast, name) => holdfast.readWriteLock(name).write.tryAcquire(),
  'multi-lock': (holdfast, name) =>
    holdfast.multiLock([holdfast.lock(`${name}:1`), holdfast.lock(`${name}:2`)]).tryAcquire(),
  permit: (holdfast, name) => holdfast.permitSemaphore(name, { permits: 1 }).tryAcquire(),
}
