/** Native compare-and-delete commands: DELIFEQ in Valkey 9, DELEX in Redis 8.4. */
const COMPARE_AND_DELETE_COMMANDS = ['delifeq', 'delex'] as const

/** Returns the compare-and-delete command that the server supports, if any. */
export async function findCompareAndDelete(
  command: (...argv: [string, ...string[]]) => Promise<unknown>,
): Promise<(typeof COMPARE_AND_DELETE_COMMANDS)[number] | undefined> {
  const entries = (await command('COMMAND', 'INFO', ...COMPARE_AND_DELETE_COMMANDS)) as readonly unknown[]
  return COMPARE_AND_DELETE_COMMANDS.find((_, index) => Array.isArray(entries[index]))
}
