/** Texts of other servers and of clients; those of a real server are met in the suites. */
import {
  CircuitBreakerError,
  ClosingError,
  ConnectionError,
  RequestError,
  TimeoutError,
} from '@valkey/valkey-glide'
import { describe, expect, it } from 'vitest'
import { replyCode, toAdapterError, toWaitError } from '../../../../src/stores/redis/clients/errors.js'
import {
  normalise,
  normaliseRecords,
  normaliseStringNumbers,
} from '../../../../src/stores/redis/clients/replies.js'

const IN_REDIS_6 =
  'ERR Error running script (call to f_6b1bf486c81ceb7edf3c093f4c48582e38c0e791): @user_script:1: '

describe('sorting an error', () => {
  const sort = (message: string, unbroken = true, cluster = false) =>
    toAdapterError({ error: new Error(message), sameConnection: unbroken, cluster })

  it.each([
    [
      `${IN_REDIS_6}WRONGTYPE Operation against a key holding the wrong kind of value`,
      'wrong-type',
      'unknown',
    ],
    [`${IN_REDIS_6}OOM command not allowed when used memory > 'maxmemory'.`, 'unavailable', 'not-applied'],
    [`${IN_REDIS_6}-READONLY You can't write against a read only replica.`, 'unavailable', 'not-applied'],
    [
      `${IN_REDIS_6}-NOPERM The user executing the script can't run this command or subcommand`,
      'refused',
      'unknown',
    ],
    ['NOAUTH Authentication required.', 'unavailable', 'not-applied'],
    ['WRONGPASS invalid username-password pair or user is disabled.', 'unavailable', 'not-applied'],
    ['CLUSTERDOWN Hash slot not served', 'unavailable', 'not-applied'],
    ['TRYAGAIN Multiple keys request during rehashing of slot', 'unavailable', 'not-applied'],
    ['ERR max number of clients reached', 'unavailable', 'not-applied'],
    ["ERR unknown command 'EVALSHA', with args beginning with: ", 'refused', 'not-applied'],
    ["CROSSSLOT Keys in request don't hash to the same slot", 'refused', 'not-applied'],
    ['MOVED 15495 127.0.0.1:7002', 'refused', 'not-applied'],
    ['Connection is closed.', 'connection', 'unknown'],
    ['read ECONNRESET', 'connection', 'unknown'],
    ['write EPIPE', 'connection', 'unknown'],
    ['', 'connection', 'unknown'],
    ['The client is closed', 'closed', 'not-applied'],
    ['The client is offline', 'connection', 'not-applied'],
    ['The queue is full', 'connection', 'not-applied'],
    ["Stream isn't writeable and enableOfflineQueue options is false", 'connection', 'not-applied'],
    [
      'Command cannot be queued during a connection handoff because enableOfflineQueue is false',
      'connection',
      'not-applied',
    ],
    ['Connection in subscriber mode, only subscriber commands may be used', 'refused', 'not-applied'],
  ])('%s', (message, kind, outcome) => {
    const error = sort(message)
    expect(error).toMatchObject({ kind, outcome, cause: { message } })
    expect(error.message).not.toBe('')
  })

  it('has no proof in a reply behind a link that broke', () => {
    expect(sort('READONLY You', false).outcome).toBe('unknown')
    expect(sort('MOVED 1 a:1', false, true)).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
  })

  it('hears the last answer out of what ioredis says when it has asked a cluster in vain', () => {
    const text = 'TRYAGAIN Multiple keys request during rehashing of slot'
    const error = new Error(`Too many Cluster redirections. Last error: ReplyError: ${text}`)
    expect(replyCode(error)).toBe('TRYAGAIN')
    expect(sort(error.message, true, true)).toMatchObject({
      message: text,
      kind: 'unavailable',
      outcome: 'not-applied',
    })
  })

  it.each([
    'Script attempted to access a non local key in a cluster node',
    "Unable to execute command 'pttl' in script because undeclared keys were accessed during rehashing of the slot",
  ])('takes a slot of which a part has moved for trouble that ends: %s', (text) => {
    const message = `ERR ${text} script: ${'0'.repeat(40)}, on @user_script:7.`
    expect(sort(message, true, true)).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
  })

  it("leaves out of the message where in which script it was; the cause has the server's own words", () => {
    const oom = "OOM command not allowed when used memory > 'maxmemory'."
    for (const text of [
      `${IN_REDIS_6}${oom}`,
      `${oom} script: 7bdcbe82a54c7929378e6c7c4be72fd3a6a352b0, on @user_script:28.`,
    ])
      expect(sort(text)).toMatchObject({ message: oom, cause: { message: text } })
  })

  it('says what to do about it', () => {
    expect(sort('MOVED 1 a:1').message).toMatch(/cluster client/)
    const text =
      "ERR Can't execute 'evalsha': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed"
    expect(sort(text).message).toMatch(/subscriber mode/)
  })

  it('tells replies from what clients say', () => {
    expect(replyCode(new Error('NOSCRIPT No matching script.'))).toBe('NOSCRIPT')
    expect(replyCode(new Error('Command timed out'))).toBeUndefined()
    expect(replyCode('no error at all')).toBeUndefined()
    expect(replyCode(undefined)).toBeUndefined()
  })
})

describe('an error in place of the number of replicas', () => {
  const sort = (error: Error) => toWaitError({ error, sameConnection: false, cluster: false })
  const NAMED = 'An error was signalled by the server: - '

  it.each([
    'UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)',
    'ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is …',
    'ERR something of later',
  ])('%s: it says nothing of them', (message) => {
    expect(sort(new Error(message))).toMatchObject({ kind: 'unavailable', message, cause: { message } })
  })

  it.each([
    "NOPERM this user has no permissions to run the 'wait' command",
    "ERR unknown command 'WAIT', with args beginning with: '1' '1000' ",
    "ERR unsupported command 'WAIT'",
    'ERR unknown command `WAIT`, with args beginning with: `1`, `1000`, ',
  ])('%s: it will never be told', (message) => {
    expect(sort(new Error(message))).toMatchObject({ kind: 'refused', message, cause: { message } })
  })

  it('is the same in the words of valkey-glide', () => {
    const typeOf = (message: string) => sort(new RequestError(message)).kind
    expect(typeOf('UNBLOCKED: force unblock from blocking operation')).toBe('unavailable')
    expect(typeOf(`${NAMED}ResponseError: WAIT cannot be used with replica instances.`)).toBe('unavailable')
    expect(typeOf(`${NAMED}ResponseError: unknown command 'WAIT'`)).toBe('refused')
    expect(typeOf(`${NAMED}PermissionDenied: this user has no permissions`)).toBe('refused')
  })

  it('leaves trouble with the link what it is', () => {
    expect(sort(new Error('read ECONNRESET')).kind).toBe('connection')
    expect(sort(new Error('The client is closed')).kind).toBe('closed')
  })
})

describe('an error of valkey-glide', () => {
  const sort = (error: Error) => toAdapterError({ error, sameConnection: true, cluster: false })
  const NAMED = 'An error was signalled by the server: - '

  it.each([
    [`${NAMED}NoScriptError: No matching script. Please use EVAL.`, 'NOSCRIPT', 'refused'],
    [`${NAMED}BusyLoadingError: Redis is loading the dataset in memory`, 'LOADING', 'unavailable'],
    [`${NAMED}ReadOnly: You can't write against a read only replica.`, 'READONLY', 'unavailable'],
    [`${NAMED}MasterDown: Link with MASTER is down`, 'MASTERDOWN', 'unavailable'],
    [`${NAMED}ClusterDown: Hash slot not served`, 'CLUSTERDOWN', 'unavailable'],
    [`${NAMED}TryAgain: Multiple keys request during rehashing of slot`, 'TRYAGAIN', 'unavailable'],
    [`${NAMED}CrossSlot: Keys in request don't hash to the same slot`, 'CROSSSLOT', 'refused'],
    [`${NAMED}Moved: 15495 127.0.0.1:7002`, 'MOVED', 'refused'],
    [`${NAMED}PermissionDenied: this user has no permissions to run the 'eval' command`, 'NOPERM', 'refused'],
    [`${NAMED}ResponseError: max number of clients reached`, 'ERR', 'unavailable'],
    [`${NAMED}SomethingNew: of later`, 'ERR', 'refused'],
    ["OOM: command not allowed when used memory > 'maxmemory'.", 'OOM', 'unavailable'],
    ['WRONGTYPE: Operation against a key holding the wrong kind of value', 'WRONGTYPE', 'wrong-type'],
  ])('%s', (message, code, kind) => {
    const error = new RequestError(message)
    expect(replyCode(error)).toBe(code)
    expect(sort(error)).toMatchObject({ kind, outcome: 'not-applied', cause: error })
    expect(sort(error).message).toMatch(new RegExp(`^${code} `))
    // The same words mean nothing where another library says them.
    expect(replyCode(new Error(message))).toBeUndefined()
  })

  it.each<readonly [error: Error, kind: string, outcome: string]>([
    [new TimeoutError('timed out'), 'connection', 'unknown'],
    [new ConnectionError('Received connection error `broken pipe`.'), 'connection', 'unknown'],
    [new ClosingError(''), 'connection', 'unknown'],
    [
      new ClosingError('Unable to execute requests; the client is closed. Please create a new client.'),
      'closed',
      'not-applied',
    ],
    [new RequestError('Reached maximum inflight requests- ClientError'), 'connection', 'not-applied'],
    [
      new RequestError('write commands are not allowed in read-only mode- ReadOnly'),
      'refused',
      'not-applied',
    ],
    [
      new CircuitBreakerError('Client circuit breaker is open - core unhealthy- CircuitBreakerOpen'),
      'connection',
      'not-applied',
    ],
  ])('%s', (error, kind, outcome) => {
    expect(replyCode(error)).toBeUndefined()
    expect(sort(error)).toMatchObject({ kind, outcome, cause: error })
  })
})

describe('one form of replies', () => {
  it('takes whatever clients make of them', () => {
    const map = new Map<string, unknown>([
      ['a', 1n],
      ['b', [true, false]],
    ])
    expect(normalise(map)).toEqual(['a', 1, 'b', [1, 0]])
    expect(normalise({ a: Buffer.from('ü'), b: undefined })).toEqual(['a', 'ü', 'b', null])
    expect(normalise(new Set(['m', new String('n')]))).toEqual(['m', 'n'])
    expect(normalise([1, '2', null, [Buffer.from('3'), 4n]])).toEqual([1, '2', null, ['3', 4]])
    expect(() => normalise([new Error('ERR in a list')])).toThrow('ERR in a list')
    expect(() => normalise([Symbol('odd')])).toThrow(TypeError)
  })

  it('tells integers from texts where both come without a number', () => {
    expect(normaliseStringNumbers(['1', Buffer.from('1'), null, ['-2', Buffer.from('')]])).toEqual([
      1,
      '1',
      null,
      [-2, ''],
    ])
  })

  it('takes a map as a list of keys with their values, at any depth', () => {
    const map = [{ key: Buffer.from('a'), value: [{ key: 'b', value: 1n }] }]
    expect(normaliseRecords(map)).toEqual(['a', ['b', 1]])
    expect(normaliseRecords([map, [], 'c'])).toEqual([['a', ['b', 1]], [], 'c'])
    expect(normaliseRecords(Buffer.from('d'))).toBe('d')
  })
})
