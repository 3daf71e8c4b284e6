/** SQL about the roles as which a web API, such as Supabase's, reaches the tables of a PostgreSQL database. */

/** The roles of Supabase, Neon's Data API and PostgREST's tutorial. */
const WEB_ROLES = ['anon', 'anonymous', 'authenticated', 'web_anon']

/** Returns SQL that tests whether the role `r` has the rights of a grantee. The id 0 stands for PUBLIC. */
export function hasRightsOf(grantee: string): string {
  return `CASE ${grantee} WHEN 0 THEN true ELSE pg_has_role(r.oid, ${grantee}, 'USAGE') END`
}

/** SQL for the name of the grantee of {@link selectWebGrants}, as `REVOKE` takes it. */
export const GRANTEE = "CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END"

/**
 * Returns a query over the grants `a` through which a web role `r` may use the rows of the table `c`. It does without
 * `pg_roles`, which a hardened server hides.
 */
export function selectWebGrants(columns: string, tableId: string): string {
  return `SELECT ${columns} FROM pg_catalog.pg_class AS c, aclexplode(c.relacl) AS a,
        (SELECT rolname, to_regrole(rolname)::oid FROM unnest(ARRAY['${WEB_ROLES.join("', '")}']) AS rolname) AS r (rolname, oid)
      WHERE c.oid = ${tableId} AND r.rolname <> current_user
        AND a.privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE') AND ${hasRightsOf('a.grantee')}
        AND has_schema_privilege(r.oid, c.relnamespace, 'USAGE')`
}

/**
 * Turns a `CREATE TABLE IF NOT EXISTS` into a statement that also revokes what the database's default privileges grant
 * to the web roles. It is one statement, so the table is never open, and every driver can run it. An existing table
 * keeps its grants, which may be deliberate.
 */
export function createClosedTable(table: string, create: string): string {
  const tableId = `${quoteText(table)}::regclass`
  return `DO ${quoteText(`
DECLARE web_grantee text;
BEGIN
  ${create.replace(' IF NOT EXISTS', '')};
  FOR web_grantee IN ${selectWebGrants(`DISTINCT ${GRANTEE}`, tableId)} AND a.grantee <> c.relowner
  LOOP
    EXECUTE format('REVOKE ALL ON %s FROM %s', ${tableId}, web_grantee);
  END LOOP;
EXCEPTION WHEN duplicate_table THEN NULL;
END
`)}`
}

/** Returns a PostgreSQL string constant, which means the same with any setting of the server. */
export function quoteText(text: string): string {
  let tag = '$holdfast$'
  while (`${text}$`.includes(tag)) tag = `$_${tag.slice(1)}`
  return tag + text + tag
}
