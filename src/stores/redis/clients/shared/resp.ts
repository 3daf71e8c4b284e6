/** An error reply: its text, as the server sent it. */
export class ReplyError extends Error {
  override readonly name: string = 'ReplyError'
}

/** A reply over RESP2. Errors stand where they came. */
export type RespReply = null | number | string | ReplyError | readonly RespReply[]

const LINE_END = Buffer.from('\r\n')
const EMPTY = Buffer.alloc(0)

/** A command as bytes. */
export function encodeCommand(args: readonly string[]): string {
  let text = `*${String(args.length)}\r\n`
  for (const arg of args) text += `$${String(Buffer.byteLength(arg))}\r\n${arg}\r\n`
  return text
}

/** A list of which some items are still to come. */
interface PartialArray {
  readonly items: RespReply[]
  readonly length: number
}

/** Finds the replies in the bytes of a connection. Each byte is read once, however many chunks a reply comes in. */
export class ReplyReader {
  /** What came and was not read yet, and its length. */
  #chunks: Buffer[] = []
  #bufferedBytes = 0
  /** Nothing can be read before there is so much. */
  #neededBytes = 0
  #bytes: Buffer = EMPTY
  #offset = 0
  /** The outermost comes first. */
  readonly #partialArrays: PartialArray[] = []

  /** Takes what came, and gives the replies that are complete with it. Throws when it is no RESP2. */
  read(chunk: Buffer): readonly RespReply[] {
    this.#chunks.push(chunk)
    this.#bufferedBytes += chunk.length
    // A long text is put together once, and not with every chunk of it.
    if (this.#bufferedBytes < this.#neededBytes) return []
    this.#bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    this.#neededBytes = 0
    const replies: RespReply[] = []
    for (let value = this.#readValue(); value !== undefined; value = this.#readValue()) {
      const reply = this.#addToArrays(value)
      if (reply !== undefined) replies.push(reply)
    }
    const rest = this.#bytes.subarray(this.#offset)
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#bufferedBytes = rest.length
    this.#neededBytes -= this.#offset
    this.#offset = 0
    return replies
  }

  /** The reply that is complete with this value; undefined: it is a part of a list that goes on. */
  #addToArrays(value: RespReply): RespReply | undefined {
    let whole = value
    for (let list = this.#partialArrays.at(-1); list !== undefined; list = this.#partialArrays.at(-1)) {
      list.items.push(whole)
      if (list.items.length < list.length) return undefined
      this.#partialArrays.pop()
      whole = list.items
    }
    return whole
  }

  /** The next value that is no list, or an empty one; undefined: it is not all there. */
  #readValue(): RespReply | undefined {
    const start = this.#offset
    const line = this.#readLine()
    if (line === undefined) return undefined
    const rest = line.slice(1)
    switch (line[0]) {
      case '+':
        return rest
      case '-':
        return new ReplyError(rest)
      case ':':
        return Number(rest)
      case '$': {
        const text = this.#readBulkString(Number(rest))
        if (text === undefined) this.#offset = start
        return text
      }
      case '*': {
        const length = Number(rest)
        if (length <= 0) return length === 0 ? [] : null
        this.#partialArrays.push({ items: [], length })
        return this.#readValue()
      }
      default:
        throw new Error(`This is not the protocol of Redis: ${JSON.stringify(line.slice(0, 40))}`)
    }
  }

  #readLine(): string | undefined {
    const end = this.#bytes.indexOf(LINE_END, this.#offset)
    if (end === -1) return undefined
    const line = this.#bytes.toString('utf8', this.#offset, end)
    this.#offset = end + LINE_END.length
    return line
  }

  #readBulkString(length: number): string | null | undefined {
    if (length < 0) return null
    const end = this.#offset + length
    if (this.#bytes.length < end + LINE_END.length) {
      this.#neededBytes = end + LINE_END.length
      return undefined
    }
    const text = this.#bytes.toString('utf8', this.#offset, end)
    this.#offset = end + LINE_END.length
    return text
  }
}
