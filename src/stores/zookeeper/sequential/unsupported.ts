import type { ObjectType } from '../../../diagnostics.js'

/** The objects that ZooKeeper does not support, each with the advice for its error message. */
const UNSUPPORTED_OBJECT_ADVICE: Readonly<Partial<Record<ObjectType, string>>> = {
  mutex: 'use lock()',
  spinLock: 'use lock(), whose waiters are woken on release instead of polling',
  semaphore: 'use permitSemaphore(), whose permits are released when their session ends',
  redLock: 'use lock(), since an ensemble already decides by majority',
}

/** @throws TypeError if the store does not support this type of object */
export function checkObject(type: ObjectType, storeName: string): void {
  const alternative = UNSUPPORTED_OBJECT_ADVICE[type]
  if (alternative !== undefined)
    throw new TypeError(`${type}() is not supported on ${storeName}: ${alternative}`)
}

/** @throws TypeError always */
export function rejectWatch(storeName: string): void {
  throw new TypeError(`watch() requires Redis or Valkey, and is not supported on ${storeName}`)
}
