/** What a user may do who has the rules of docs/deploy.md. `test/stores/redis/doctor/acl-rules.test.ts` compares the page with the same table. */
import type { ObjectKind } from '../../src/engine/facts.js'
import { ACL_REQUIREMENTS } from '../../src/stores/redis/doctor/requirements.js'

/** Whoever uses any object. */
const BASE = ['evalsha', 'eval', 'publish', 'subscribe', 'unsubscribe', 'ping', 'info', 'wait']

/** The documented rights for these objects, whose names fit the pattern; each is a word of `ACL SETUSER`. */
export function documentedAclRules(objects: readonly ObjectKind[], names: string): readonly string[] {
  const needs = objects.map((object) => ACL_REQUIREMENTS[object])
  const rights = [
    ...[...BASE, ...needs.flatMap(({ commands }) => commands)].map((command) => `+${command}`),
    `~${names}`,
    ...needs.flatMap(({ keys }) => keys.map(({ pattern }) => `~${pattern}`)),
    ...needs.flatMap(({ channels }) => channels.map(({ pattern }) => `&${pattern}`)),
  ]
  return [...new Set(rights)]
}
