import type { IoredisClient } from './client.js'

/** A command that can be given to the client. */
export interface Command {
  readonly promise: Promise<unknown>
}

/** What is used of the client's own commands. */
interface IoredisCommand extends Command {
  toWritable(stream: unknown): unknown
  transformReply(reply: unknown): unknown
}

/** Makes commands. `raw`: the reply is wanted as it came, texts as Buffers. */
export type CommandClass = new (name: string, args: readonly string[], raw: boolean) => Command

/** What a command must have by itself. */
const REQUIRED_FIELDS = ['name', 'args', 'promise', 'resolve', 'reject']
/** All that commands of ioredis 5 and 6 have. One that has more may depend on it, and is left as it is. */
const KNOWN_FIELDS: ReadonlySet<string> = new Set([
  ...['name', 'args', 'callback', 'promise', 'resolve', 'reject', 'errorStack', 'transformed'],
  ...['inTransaction', 'isTraced', 'isResolved', 'isSettled', 'replyEncoding', 'protocol', 'replyMapping'],
])
/** What goes before a word of each length. Most words are short, and numbers take long to become text. */
const BULK_HEADERS: readonly string[] = Array.from({ length: 128 }, (_, length) => bulkHeader(length))
const classesByPrototype = new WeakMap<object, CommandClass>()

/**
 * Commands for ioredis that cost half as much to make as those of its methods, which look through their arguments
 * again and again. They inherit from the client's own ones, and go out as these do. Undefined: the client's methods have to do.
 */
export function lightCommandClass(client: IoredisClient): CommandClass | undefined {
  // Errors are to show where the command was sent.
  if (client.isCluster === true || client.options.showFriendlyErrorStack === true) return undefined
  const original = buildCommand(client, 'evalsha', ['', 0])
  if (original === undefined || !hasKnownShape(original)) return undefined
  const prototype = Object.getPrototypeOf(original) as IoredisCommand
  let LightClass = classesByPrototype.get(prototype)
  if (LightClass === undefined) {
    LightClass = defineLightCommand(prototype)
    classesByPrototype.set(prototype, LightClass)
  }
  return serialisesIdentically(original, new LightClass('evalsha', ['', '0'], false) as IoredisCommand)
    ? LightClass
    : undefined
}

function hasKnownShape(command: IoredisCommand): boolean {
  return (
    Object.keys(command).every((field) => KNOWN_FIELDS.has(field)) &&
    REQUIRED_FIELDS.every((field) => field in command)
  )
}

/** A try without a server: both are the same command, and must come to the same bytes. */
function serialisesIdentically(original: IoredisCommand, light: IoredisCommand): boolean {
  return String(original.toWritable(undefined)) === String(light.toWritable(undefined))
}

/** Builds a command as the client would, without sending it. Undefined: this version of the client does not allow that. */
export function buildCommand(
  client: IoredisClient,
  name: string,
  args: readonly unknown[],
): IoredisCommand | undefined {
  const interceptor = { options: {}, sendCommand: (built: unknown) => built }
  try {
    const command = client.createBuiltinCommand(name).string.call(interceptor, ...args)
    return isCommand(command) ? command : undefined
  } catch {
    return undefined
  }
}

function isCommand(value: unknown): value is IoredisCommand {
  const { promise, toWritable, transformReply } = (value ?? {}) as Partial<IoredisCommand>
  return (
    promise instanceof Promise && typeof toWritable === 'function' && typeof transformReply === 'function'
  )
}

function defineLightCommand(prototype: IoredisCommand): CommandClass {
  class LightCommand {
    readonly name: string
    readonly args: readonly string[]
    readonly replyEncoding: 'utf8' | null
    readonly promise: Promise<unknown>
    declare resolve: (reply: unknown) => void
    declare reject: (error: Error) => void
    // What the client writes to, and looks at.
    inTransaction = false
    isTraced = false
    isResolved = false
    protocol = 2
    replyMapping: unknown = 'legacy'
    /** The timer for the client's option `commandTimeout`. */
    _commandTimeoutTimer: NodeJS.Timeout | undefined = undefined

    constructor(name: string, args: readonly string[], raw: boolean) {
      this.name = name
      this.args = args
      this.replyEncoding = raw ? null : 'utf8'
      this.promise = new Promise((resolve, reject: (error: Error) => void) => {
        this.resolve = (reply) => {
          clearTimeout(this._commandTimeoutTimer)
          this.isResolved = true
          try {
            resolve(typeof reply === 'number' ? reply : prototype.transformReply.call(this, reply))
          } catch (error) {
            reject(error as Error)
          }
        }
        this.reject = (error) => {
          clearTimeout(this._commandTimeoutTimer)
          reject(error)
        }
      })
    }

    toWritable(stream: unknown): unknown {
      const { name, args } = this
      let text = `*${String(args.length + 1)}${bulkHeaderOf(name)}${name}`
      for (const arg of args) text += bulkHeaderOf(arg) + arg
      text += '\r\n'
      // Lengths are those in bytes.
      return Buffer.byteLength(text) === text.length ? text : prototype.toWritable.call(this, stream)
    }
  }
  // Whatever a later version of the client asks a command for is there.
  Object.setPrototypeOf(LightCommand.prototype, prototype)
  return LightCommand
}

function bulkHeaderOf({ length }: string): string {
  return BULK_HEADERS[length] ?? bulkHeader(length)
}

/** With the end of the word before. */
function bulkHeader(length: number): string {
  return `\r\n$${String(length)}\r\n`
}
