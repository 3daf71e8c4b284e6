/** Commands that delete a key by its value, as newer servers have them: Valkey 9 the one, Redis 8.4 the other. */
const COMPARE_AND_DELETE_COMMANDS = ['delifeq', 'delex'] as const

/** Which of them this server has. */
export async function findCompareAndDelete(
  command: (...words: [string, ...string[]]) => Promise<unknown>,
): Promise<(typeof COMPARE_AND_DELETE_COMMANDS)[number] | undefined> {
  const entries = (await command('COMMAND', 'INFO', ...COMPARE_AND_DELETE_COMMANDS)) as readonly unknown[]
  return COMPARE_AND_DELETE_COMMANDS.find((_, place) => Array.isArray(entries[place]))
}
