import type { GrantedReply, Operation, ReplyOf } from './operations.js'

/** The names of all operations that may answer `granted`. */
type Granting = {
  [N in Operation['op']]: [
    Extract<ReplyOf<Extract<Operation, { readonly op: N }>>, Pick<GrantedReply, 'outcome'>>,
  ] extends [never]
    ? never
    : N
}[Operation['op']]

/** A table, so that the compiler sees that none is left out. */
const GRANTS: Readonly<Record<Granting, true>> = {
  'lock.acquire': true,
  'lock.pass': true,
  'fair.acquire': true,
  'fenced.acquire': true,
  'fenced.pass': true,
  'mutex.acquire': true,
  'multi.acquire': true,
  'read.acquire': true,
  'write.acquire': true,
  'permits.acquire': true,
  'semaphore.acquire': true,
}

/** Whether an operation gives something that two may not have. Who enters once more has it already. */
export function isGrant(operation: Operation): boolean {
  return operation.op in GRANTS && !('count' in operation && operation.count > 1)
}

/** Whether replicas must confirm an operation: a grant, or a nested use with a new token, which a failover could give again. */
export function needsReplicas(operation: Operation): boolean {
  return isGrant(operation) || operation.op === 'fenced.acquire'
}
