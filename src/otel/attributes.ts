import type { Attributes } from '@opentelemetry/api'
import type { ObjectEvent } from '../diagnostics.ts'
import { runSafely } from './channels.ts'

/** Whether to report lock names, or a function mapping them to labels. */
export type NamesOption = boolean | ((name: string) => string | undefined)

/** Returns the metric and span attributes that describe the lock, semaphore or latch of an event. */
export type AttributesOf = (event: ObjectEvent) => Attributes

const MAX_CACHED_ATTRIBUTE_SETS = 2_000

/**
 * Returns a function that builds the OpenTelemetry attributes of an event. The function caches its results,
 * so equal attributes are the same object and can serve as map keys. Once the cache is full, new attribute
 * sets are not cached.
 */
export function createAttributeCache(namesOption: NamesOption): AttributesOf {
  const cache = new Map<string, Attributes>()
  return ({ lock, type, engine }) => {
    const nameLabel = labelOf(namesOption, lock)
    const cacheKey = `${type}\n${engine}${nameLabel === undefined ? '' : `\n${nameLabel}`}`
    const cachedAttributes = cache.get(cacheKey)
    if (cachedAttributes !== undefined) return cachedAttributes
    const attributes = { 'holdfast.lock.type': type, 'holdfast.engine': engine }
    const attributesWithName =
      nameLabel === undefined ? attributes : { ...attributes, 'holdfast.lock.name': nameLabel }
    if (cache.size < MAX_CACHED_ATTRIBUTE_SETS) cache.set(cacheKey, attributesWithName)
    return attributesWithName
  }
}

function labelOf(namesOption: NamesOption, lockName: string): string | undefined {
  if (typeof namesOption === 'boolean') return namesOption ? lockName : undefined
  const label: unknown = runSafely(() => namesOption(lockName))
  return typeof label === 'string' ? label : undefined
}

/**
 * Returns the `error.type` attribute: a Holdfast error code, or `_OTHER`. The error message is omitted
 * because it may contain a lock name.
 */
export function errorAttributes(error: unknown): Attributes {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined
  const isHoldfastCode = typeof code === 'string' && code.startsWith('HOLDFAST_')
  return { 'error.type': isHoldfastCode ? code : '_OTHER' }
}
