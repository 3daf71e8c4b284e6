import { lock } from 'simple-redis-mutex'

export const settings = { default: {} }

export function createLocks({ redis, setting }) {
  return { acquire: (name) => lock(redis, name, setting) }
}
