/** An error reply: its text, as the server sent it. */
export class ReplyError extends Error {
  override readonly name: string = 'ReplyError'
}

/** A reply over RESP2. Errors stand where they came. */
export type Reply = null | number | string | ReplyError | readonly Reply[]

const LINE_END = Buffer.from('\r\n')
const EMPTY = Buffer.alloc(0)

/** A command as bytes. */
export function encode(args: readonly string[]): string {
  let text = `*${String(args.length)}\r\n`
  for (const arg of args) text += `$${String(Buffer.byteLength(arg))}\r\n${arg}\r\n`
  return text
}

/** A list of which some items are still to come. */
interface OpenList {
  readonly items: Reply[]
  readonly length: number
}

/** Finds the replies in the bytes of a connection. Each byte is read once, however many chunks a reply comes in. */
export class ReplyReader {
  /** What came and was not read yet, and its length. */
  #chunks: Buffer[] = []
  #size = 0
  /** Nothing can be read before there is so much. */
  #needed = 0
  #bytes: Buffer = EMPTY
  #at = 0
  /** The outermost comes first. */
  readonly #open: OpenList[] = []

  /** Takes what came, and gives the replies that are complete with it. Throws when it is no RESP2. */
  read(chunk: Buffer): readonly Reply[] {
    this.#chunks.push(chunk)
    this.#size += chunk.length
    // A long text is put together once, and not with every chunk of it.
    if (this.#size < this.#needed) return []
    this.#bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    this.#needed = 0
    const replies: Reply[] = []
    for (let value = this.#next(); value !== undefined; value = this.#next()) {
      const reply = this.#completed(value)
      if (reply !== undefined) replies.push(reply)
    }
    const rest = this.#bytes.subarray(this.#at)
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#size = rest.length
    this.#needed -= this.#at
    this.#at = 0
    return replies
  }

  /** The reply that is complete with this value; undefined: it is a part of a list that goes on. */
  #completed(value: Reply): Reply | undefined {
    let whole = value
    for (let list = this.#open.at(-1); list !== undefined; list = this.#open.at(-1)) {
      list.items.push(whole)
      if (list.items.length < list.length) return undefined
      this.#open.pop()
      whole = list.items
    }
    return whole
  }

  /** The next value that is no list, or an empty one; undefined: it is not all there. */
  #next(): Reply | undefined {
    const start = this.#at
    const line = this.#line()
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
        const text = this.#bulk(Number(rest))
        if (text === undefined) this.#at = start
        return text
      }
      case '*': {
        const length = Number(rest)
        if (length <= 0) return length === 0 ? [] : null
        this.#open.push({ items: [], length })
        return this.#next()
      }
      default:
        throw new Error(`This is not the protocol of Redis: ${JSON.stringify(line.slice(0, 40))}`)
    }
  }

  #line(): string | undefined {
    const end = this.#bytes.indexOf(LINE_END, this.#at)
    if (end === -1) return undefined
    const line = this.#bytes.toString('utf8', this.#at, end)
    this.#at = end + LINE_END.length
    return line
  }

  #bulk(length: number): string | null | undefined {
    if (length < 0) return null
    const end = this.#at + length
    if (this.#bytes.length < end + LINE_END.length) {
      this.#needed = end + LINE_END.length
      return undefined
    }
    const text = this.#bytes.toString('utf8', this.#at, end)
    this.#at = end + LINE_END.length
    return text
  }
}
