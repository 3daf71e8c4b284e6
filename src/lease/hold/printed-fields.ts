/**
 * Returns what `console.log` shows of a lease. It avoids the public getters: reading `held` suppresses the warnings about
 * a lost or forgotten lease, and reading `owner` keeps the next caller from inheriting the ID.
 */
export function printedFieldsOf(lease: { readonly lock: string; peekRemainingMs(): number }): object {
  const remaining = Math.ceil(lease.peekRemainingMs())
  return {
    lock: lease.lock,
    held: remaining > 0,
    remaining,
    ...('token' in lease && { token: lease.token }),
    ...('tick' in lease && { tick: lease.tick }),
  }
}
