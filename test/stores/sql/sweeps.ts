/** Whether a statement is the sweeper's. It starts at a random time, so tests that count statements leave it out. */
export function isSweep(sql: string): boolean {
  return sql.includes('ORDER BY id LIMIT')
}
