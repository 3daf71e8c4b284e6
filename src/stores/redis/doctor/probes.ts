/** For every command a form that the server judges by the caller's rights, and that changes nothing where there is no such key. */

/** These make a key out of nothing whatever is said to them, and are tried on one that is removed at once. */
const KEY_CREATING_COMMANDS: ReadonlySet<string> = new Set(['incr', 'decr', 'rpush', 'sadd'])

/** What comes behind the command's name and its key. Writes are worded so that they fail, or find nothing to write. */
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

/** Whether a command cannot be tried without making a key. */
export function createsKey(command: string): boolean {
  return KEY_CREATING_COMMANDS.has(command)
}

/** The command as it is tried on a key that does not exist. */
export function probeCommand(command: string, key: string): readonly string[] {
  return CUSTOM_PROBES[command]?.(key) ?? [command, key, ...(ARGS_AFTER_KEY[command] ?? [])]
}

/** The makers between the making of a key of another type and its removal; to be tried only where both are allowed. */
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

/** What the server says to a command that was tried. */
export type Verdict = 'allowed' | 'command' | 'key' | 'channel' | 'missing'

/** In the words of Redis 7.0 and of later servers. */
const REFUSALS: readonly (readonly [RegExp, Verdict])[] = [
  [/can't run this command|no permissions to run/i, 'command'],
  [/can't access at least one of the keys|permissions to access a key/i, 'key'],
  [/can't publish to the channel|permissions to access a channel/i, 'channel'],
  [/unknown (redis )?command/i, 'missing'],
]

/** Reads an answer; what fails for another reason was allowed. */
export function verdictOf(errorMessage: string): Verdict {
  return REFUSALS.find(([pattern]) => pattern.test(errorMessage))?.[1] ?? 'allowed'
}
