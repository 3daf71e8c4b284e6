/**
 * Builds the commands that probe ACL permissions. Each triggers the server's ACL check, but changes nothing
 * if its key does not exist.
 */

/** These commands create a missing key whatever their arguments, so they are probed on a temporary key. */
const KEY_CREATING_COMMANDS: ReadonlySet<string> = new Set(['incr', 'decr', 'rpush', 'sadd'])

/**
 * For each command, the arguments to pass after the key when testing whether the ACL allows the command. For
 * write commands they are chosen so that the write fails or has no effect.
 */
const ARGS_AFTER_KEY: Readonly<Record<string, readonly string[]>> = {
  decrby: ['none'],
  get: [],
  getrange: ['0', '0'],
  hdel: ['x'],
  hexists: ['x'],
  hget: ['x'],
  hincrby: ['x', 'none'],
  hmget: ['x'],
  hrandfield: ['1'],
  hscan: ['0'],
  hset: ['x', 'x', 'x'],
  incrby: ['none'],
  lindex: ['0'],
  lrange: ['0', '0'],
  lrem: ['0', 'x'],
  pexpire: ['1'],
  rpush: ['x'],
  sadd: ['x'],
  set: ['x', 'xx', 'px', '1'],
  zadd: ['none', 'x'],
  zcount: ['0', '0'],
  zincrby: ['none', 'x'],
  zrange: ['0', '0'],
  zrangebyscore: ['0', '0'],
  zrem: ['x'],
  zscore: ['x'],
  zunionstore: ['0', 'x'],
}

const CUSTOM_PROBES: Readonly<Record<string, (key: string) => readonly string[]>> = {
  info: () => ['info', 'server'],
  memory: (key) => ['memory', 'usage', key],
  scan: (key) => ['scan', '0', 'match', key, 'count', '1'],
  time: () => ['time'],
  xinfo: (key) => ['xinfo', 'stream', key],
}

/** Whether probing a command on a missing key would create that key. */
export function createsKey(command: string): boolean {
  return KEY_CREATING_COMMANDS.has(command)
}

/** Returns the command and arguments that probe `command` on a key that does not exist. */
export function probeCommand(command: string, key: string): readonly string[] {
  return CUSTOM_PROBES[command]?.(key) ?? [command, key, ...(ARGS_AFTER_KEY[command] ?? [])]
}

/**
 * Returns probes that create a temporary string key, run the key-creating commands on it, and delete it
 * again. Use them only if SET and DEL are allowed.
 */
export function keyCreatingProbes(
  commands: readonly string[],
  key: string,
): ReadonlyMap<string, readonly string[]> {
  return new Map([
    ['made', ['set', key, 'x', 'px', '1000']],
    ...commands.map((command) => [command, probeCommand(command, key)] as const),
    ['removed', ['del', key]],
  ])
}

/**
 * The result of a probe. `command`, `key` and `channel` name what the ACL denied; `missing` means that the
 * server lacks the command.
 */
export type Verdict = 'allowed' | 'command' | 'key' | 'channel' | 'missing'

/** Maps error messages to verdicts. The patterns cover the wording of both Redis 7.0 and later versions. */
const REFUSALS: readonly (readonly [RegExp, Verdict])[] = [
  [/can't run this command|no permissions to run/i, 'command'],
  [/can't access at least one of the keys|permissions to access a key/i, 'key'],
  [/can't publish to the channel|permissions to access a channel/i, 'channel'],
  [/unknown (redis )?command/i, 'missing'],
]

/**
 * Classifies a probe's error message. An error that matches none of the `REFUSALS` patterns, such as a syntax
 * error, counts as `allowed`, because the ACL did not reject the command.
 */
export function verdictOf(errorMessage: string): Verdict {
  return REFUSALS.find(([pattern]) => pattern.test(errorMessage))?.[1] ?? 'allowed'
}
