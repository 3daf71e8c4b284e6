import type { Attributes } from '@opentelemetry/api'
import type { ObjectEvent } from '../diagnostics.js'
import { runSafely } from './channels.js'

/** Whether to report lock names, or a function mapping them to labels. */
export type NamesOption = boolean | ((name: string) => string | undefined)

/** Returns the metric and span attributes for an event's object. */
export type AttributesOf = (event: ObjectEvent) => Attributes

const MAX_CACHED_SETS = 2_000

/**
 * Returns a function that builds an event's attributes. Until its cache is full, it returns the same object
 * for equal attributes.
 */
export function createAttributeCache(names: NamesOption): AttributesOf {
  const cache = new Map<string, Attributes>()
  return ({ lock, type, engine }) => {
    const name = labelOf(names, lock)
    const key = `${type}\n${engine}${name === undefined ? '' : `\n${name}`}`
    const cachedAttributes = cache.get(key)
    if (cachedAttributes !== undefined) return cachedAttributes
    const attributes = { 'holdfast.lock.type': type, 'holdfast.engine': engine }
    const attributesWithName = name === undefined ? attributes : { ...attributes, 'holdfast.lock.name': name }
    if (cache.size < MAX_CACHED_SETS) cache.set(key, attributesWithName)
    return attributesWithName
  }
}

function labelOf(names: NamesOption, lock: string): string | undefined {
  if (typeof names === 'boolean') return names ? lock : undefined
  const label: unknown = runSafely(() => names(lock))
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
