/** Refuses reads of a PostgreSQL lock table whose rows are hidden, because a held lock would look free. */
import { EngineError } from '../../engine/engine.ts'
import type { Query } from './dialects/dialect.ts'

/** SQL for the policies that apply to the current user on the table `c`. The role id 0 stands for PUBLIC. */
const USER_POLICIES_SQL = `SELECT FROM pg_policy AS p WHERE p.polrelid = c.oid AND EXISTS (
  SELECT FROM unnest(p.polroles) AS r (id) WHERE CASE r.id WHEN 0 THEN true ELSE pg_has_role(r.id, 'USAGE') END)`
/** `WITH CHECK` applies only to writes. */
const POLICY_IS_UNCONDITIONAL = `(${admitsAll('p.polqual')} AND (command = 'r' OR ${admitsAll('p.polwithcheck')}))`

/** Returns SQL that tests whether a policy's clause is absent, is `true`, or only asks for the current user's name. */
function admitsAll(clause: string): string {
  return `coalesce(pg_get_expr(${clause}, c.oid), 'true') IN ('true', format('(CURRENT_USER = %L::name)', current_user))`
}

/**
 * Returns SQL that tests whether row-level security can hide rows of the table `c` from the current user's `commands`
 * (`pg_policy.polcmd`). No rows are hidden if each has a policy that allows all rows, and no restrictive policy has a
 * condition.
 */
export function canHideRowsSql(commands: readonly ('r' | 'a' | 'w' | 'd')[]): string {
  return `row_security_active(c.oid) AND EXISTS (SELECT FROM unnest(ARRAY['${commands.join("', '")}']) AS command WHERE
    EXISTS (${USER_POLICIES_SQL} AND p.polcmd::text IN ('*', command) AND NOT p.polpermissive AND NOT ${POLICY_IS_UNCONDITIONAL})
    OR NOT EXISTS (${USER_POLICIES_SQL} AND p.polcmd::text IN ('*', command) AND p.polpermissive
      AND ${POLICY_IS_UNCONDITIONAL} AND (p.polqual IS NOT NULL OR command = 'a' AND p.polwithcheck IS NOT NULL)))`
}

/** Builds a query that throws an `EngineError` unless the table's policies let the current user read every row. */
export function requireVisibleRows(table: string): Query<void> {
  return {
    text: `SELECT 1 FROM pg_catalog.pg_class AS c WHERE c.oid = to_regclass($1::text) AND ${canHideRowsSql(['r'])}`,
    values: [table],
    parse: ({ rows }) => {
      if (rows.length === 0) return
      throw new EngineError(
        `The lock table's row-level security can hide rows from this user, so held locks would look free. Run: CREATE POLICY holdfast_… ON ${table} TO … USING (true), with this user's name, and drop restrictive policies`,
        { kind: 'refused', outcome: 'not-applied' },
      )
    },
  }
}
