import { randomBytes } from 'node:crypto'

const BYTES = 16

/** Creates an owner for `count` permits: a comma-separated list of new ids. */
export function newPermits(count: number): string {
  const hex = randomBytes(BYTES * count).toString('hex')
  return (hex.match(/.{32}/g) ?? []).join(',')
}

/** Creates a replacement owner with the same number of permits. */
export function permitsInstead(owner: string): string {
  return newPermits(owner.split(',').length)
}

/** Abbreviates an owner for messages: its first id and the number of further ids. */
export function shownPermits(owner: string): string {
  const [first = '', ...more] = owner.split(',')
  return more.length === 0 ? first : `${first}+${String(more.length)}`
}
