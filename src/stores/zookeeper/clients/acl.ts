/** Chooses the ACL of new nodes. ZooKeeper itself lets no node inherit one, so a protected root protects nothing below it. */

/** Grants permissions, a bit mask, to an id of a scheme such as `digest`. */
export interface AclEntry {
  readonly permissions: number
  readonly scheme: string
  readonly id: string
}

export type Acl = readonly AclEntry[]

const CREATE = 4
const ALL = 31
/** The end of a `digest` id whose hash the server hides from a user without the ADMIN permission. */
const HIDDEN_HASH = ':x'

/** The ACLs that the option `acl` names. The server replaces the scheme `auth` with the session's logins. */
export const NAMED_ACLS: Readonly<Record<'open' | 'creator', Acl>> = {
  open: [{ permissions: ALL, scheme: 'world', id: 'anyone' }],
  creator: [{ permissions: ALL, scheme: 'auth', id: '' }],
}

/**
 * Returns the ACL for the nodes below a node with `parentAcl`. Whoever may create nodes there gets every permission,
 * because a lock's nodes are also written and deleted. If another user's hash is hidden, the nodes are open, because
 * that user would be locked out.
 */
export function inheritAcl(parentAcl: Acl, user: string | undefined): Acl {
  const acl = parentAcl.map(({ permissions, scheme, id }) => ({
    permissions: (permissions & CREATE) === 0 ? permissions : ALL,
    ...(user !== undefined && scheme === 'digest' && id === user + HIDDEN_HASH
      ? { scheme: 'auth', id: '' }
      : { scheme, id }),
  }))
  return acl.some(({ scheme, id }) => scheme === 'digest' && id.endsWith(HIDDEN_HASH)) ? NAMED_ACLS.open : acl
}
