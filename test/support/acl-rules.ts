/** Builds the ACL rules of docs/stores/redis-security.md. `test/stores/redis/doctor/acl-rules.test.ts` checks the page against the same table. */
import type { ObjectKind } from '../../src/engine/facts.ts'
import { ACL_REQUIREMENTS } from '../../src/stores/redis/doctor/requirements.ts'

/** The commands that every object needs. */
const BASE = ['evalsha', 'eval', 'publish', 'subscribe', 'unsubscribe', 'ping', 'info', 'time', 'wait']

/**
 * Returns the documented `ACL SETUSER` rules for these kinds of object, with names that match the pattern
 * `names`.
 */
export function documentedAclRules(objects: readonly ObjectKind[], names: string): readonly string[] {
  const needs = objects.map((object) => ACL_REQUIREMENTS[object])
  const rules = [
    ...[...BASE, ...needs.flatMap(({ commands }) => commands)].map((command) => `+${command}`),
    `~${names}`,
    ...needs.flatMap(({ keys }) => keys.map(({ pattern }) => `~${pattern}`)),
    ...needs.flatMap(({ channels }) => channels.map(({ pattern }) => `&${pattern}`)),
  ]
  return [...new Set(rules)]
}
