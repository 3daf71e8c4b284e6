import type { IoredisClient } from './client.js'

/** A command that can be given to the client. */
export interface Command {
  readonly promise: Promise<unknown>
}

/** What is used of the client's own commands. */
interface OwnCommand extends Command {
  toWritable(stream: unknown): unknown
  transformReply(reply: unknown): unknown
}

/** Makes commands. `raw`: the reply is wanted as it came, texts as Buffers. */
export type CommandClass = new (name: string, args: readonly string[], raw: boolean) => Command

/** What a command must have by itself. */
const NEEDED = ['name', 'args', 'promise', 'resolve', 'reject']
/** All that commands of ioredis 5 and 6 have. One that has more may depend on it, and is left as it is. */
const FIELDS: ReadonlySet<string> = new Set([
  ...['name', 'args', 'callback', 'promise', 'resolve', 'reject', 'errorStack', 'transformed'],
  ...['inTransaction', 'isTraced', 'isResolved', 'isSettled', 'replyEncoding', 'protocol', 'replyMapping'],
])
/** What goes before a word of each length. Most words are short, and numbers take long to become text. */
const HEADS: readonly string[] = Array.from({ length: 128 }, (_, length) => head(length))
const classes = new WeakMap<object, CommandClass>()

/**
 * Commands for ioredis that cost half as much to make as those of its methods, which look through their arguments
 * again and again. They inherit from the client's own ones, and go out as these do. Undefined: the client's methods have to do.
 */
export function lightCommands(client: IoredisClient): CommandClass | undefined {
  // Errors are to show where the command was sent.
  if (client.isCluster === true || client.options.showFriendlyErrorStack === true) return undefined
  const own = commandOf(client, 'evalsha', ['', 0])
  if (own === undefined || !isKnown(own)) return undefined
  const prototype = Object.getPrototypeOf(own) as OwnCommand
  let made = classes.get(prototype)
  if (made === undefined) {
    made = lighter(prototype)
    classes.set(prototype, made)
  }
  return writesAlike(own, new made('evalsha', ['', '0'], false) as OwnCommand) ? made : undefined
}

function isKnown(own: OwnCommand): boolean {
  return Object.keys(own).every((field) => FIELDS.has(field)) && NEEDED.every((field) => field in own)
}

/** A try without a server: both are the same command, and must come to the same bytes. */
function writesAlike(own: OwnCommand, light: OwnCommand): boolean {
  return String(own.toWritable(undefined)) === String(light.toWritable(undefined))
}

/** Builds a command as the client would, without sending it. Undefined: this version of the client does not allow that. */
export function commandOf(
  client: IoredisClient,
  name: string,
  args: readonly unknown[],
): OwnCommand | undefined {
  const catching = { options: {}, sendCommand: (made: unknown) => made }
  try {
    const command = client.createBuiltinCommand(name).string.call(catching, ...args)
    return isCommand(command) ? command : undefined
  } catch {
    return undefined
  }
}

function isCommand(value: unknown): value is OwnCommand {
  const { promise, toWritable, transformReply } = (value ?? {}) as Partial<OwnCommand>
  return (
    promise instanceof Promise && typeof toWritable === 'function' && typeof transformReply === 'function'
  )
}

function lighter(own: OwnCommand): CommandClass {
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
            resolve(typeof reply === 'number' ? reply : own.transformReply.call(this, reply))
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
      let text = `*${String(args.length + 1)}${headOf(name)}${name}`
      for (const word of args) text += headOf(word) + word
      text += '\r\n'
      // Lengths are those in bytes.
      return Buffer.byteLength(text) === text.length ? text : own.toWritable.call(this, stream)
    }
  }
  // Whatever a later version of the client asks a command for is there.
  Object.setPrototypeOf(LightCommand.prototype, own)
  return LightCommand
}

function headOf({ length }: string): string {
  return HEADS[length] ?? head(length)
}

/** With the end of the word before. */
function head(length: number): string {
  return `\r\n$${String(length)}\r\n`
}
