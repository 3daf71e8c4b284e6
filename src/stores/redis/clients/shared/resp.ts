/** An error reply. Its message is the server's text, unchanged. */
export class ReplyError extends Error {
  override readonly name: string = 'ReplyError'
}

/** A parsed RESP2 reply. Errors are values, and may be nested in arrays. */
export type RespReply = null | number | string | ReplyError | readonly RespReply[]

const LINE_END = Buffer.from('\r\n')
const EMPTY_BUFFER = Buffer.alloc(0)
/** No real reply comes near these limits. They keep a damaged one from exhausting the stack or the memory. */
const MAX_DEPTH = 64
const MAX_LINE_BYTES = 2 ** 16
const MAX_LENGTH = 2 ** 29

/** Encodes a command as a RESP array of bulk strings. */
export function encodeCommand(args: readonly string[]): string {
  let text = `*${String(args.length)}\r\n`
  for (const arg of args) text += `$${String(Buffer.byteLength(arg))}\r\n${arg}\r\n`
  return text
}

/** An array reply whose items have not all arrived yet. */
interface PartialArray {
  readonly items: RespReply[]
  readonly length: number
}

/**
 * An incremental RESP2 parser. It keeps its state between chunks, so completed values are never parsed twice.
 */
export class ReplyReader {
  /** The chunks that have been received but not yet parsed. */
  #chunks: Buffer[] = []
  #bufferedBytes = 0
  /** The number of buffered bytes needed before parsing can continue. */
  #neededBytes = 0
  #bytes: Buffer = EMPTY_BUFFER
  #offset = 0
  /** The stack of incomplete arrays, outermost first. */
  readonly #partialArrays: PartialArray[] = []

  /** Consumes a chunk and returns the replies that it completes. Throws if the data is not valid RESP2. */
  read(chunk: Buffer): readonly RespReply[] {
    this.#chunks.push(chunk)
    this.#bufferedBytes += chunk.length
    // Concatenate a long bulk string once, when it is complete, rather than on every chunk.
    if (this.#bufferedBytes < this.#neededBytes) return []
    this.#bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    this.#neededBytes = 0
    const replies: RespReply[] = []
    for (let value = this.#readValue(); value !== undefined; value = this.#readValue()) {
      const reply = this.#addToArrays(value)
      if (reply !== undefined) replies.push(reply)
    }
    const unparsedBytes = this.#bytes.subarray(this.#offset)
    this.#chunks = unparsedBytes.length === 0 ? [] : [unparsedBytes]
    this.#bufferedBytes = unparsedBytes.length
    this.#neededBytes -= this.#offset
    this.#offset = 0
    return replies
  }

  /** Adds a value to the innermost incomplete array. Returns the top-level reply if it is now complete. */
  #addToArrays(value: RespReply): RespReply | undefined {
    let completedValue = value
    for (
      let partialArray = this.#partialArrays.at(-1);
      partialArray !== undefined;
      partialArray = this.#partialArrays.at(-1)
    ) {
      partialArray.items.push(completedValue)
      if (partialArray.items.length < partialArray.length) return undefined
      this.#partialArrays.pop()
      completedValue = partialArray.items
    }
    return completedValue
  }

  /**
   * Reads the next value that has no nested items: a scalar or an empty array. The headers of any non-empty
   * arrays before it are pushed onto `#partialArrays`. Returns undefined if more data is needed.
   */
  #readValue(): RespReply | undefined {
    const start = this.#offset
    const line = this.#readLine()
    if (line === undefined) return undefined
    const lineContent = line.slice(1)
    switch (line[0]) {
      case '+':
        return lineContent
      case '-':
        return new ReplyError(lineContent)
      case ':':
        return integerOf(line)
      case '$': {
        const text = this.#readBulkString(lengthOf(line))
        if (text === undefined) this.#offset = start
        return text
      }
      case '*': {
        const length = lengthOf(line)
        if (length <= 0) return length === 0 ? [] : null
        if (this.#partialArrays.length === MAX_DEPTH) throw protocolError('its arrays are nested too deeply')
        this.#partialArrays.push({ items: [], length })
        return this.#readValue()
      }
      default:
        throw invalidLine(line)
    }
  }

  #readLine(): string | undefined {
    const endOffset = this.#bytes.indexOf(LINE_END, this.#offset)
    if (endOffset === -1) {
      if (this.#bytes.length - this.#offset > MAX_LINE_BYTES) throw protocolError('a line does not end')
      return undefined
    }
    const line = this.#bytes.toString('utf8', this.#offset, endOffset)
    this.#offset = endOffset + LINE_END.length
    return line
  }

  #readBulkString(length: number): string | null | undefined {
    if (length < 0) return null
    const endOffset = this.#offset + length
    if (this.#bytes.length < endOffset + LINE_END.length) {
      this.#neededBytes = endOffset + LINE_END.length
      return undefined
    }
    if (this.#bytes.indexOf(LINE_END, endOffset) !== endOffset)
      throw protocolError('a string has the wrong length')
    const text = this.#bytes.toString('utf8', this.#offset, endOffset)
    this.#offset = endOffset + LINE_END.length
    return text
  }
}

function integerOf(line: string): number {
  if (!/^.[+-]?\d+$/.test(line)) throw invalidLine(line)
  return Number(line.slice(1))
}

/** Returns the length in the header of a string or an array, where -1 stands for null. */
function lengthOf(line: string): number {
  const length = integerOf(line)
  if (length < -1 || length > MAX_LENGTH) throw invalidLine(line)
  return length
}

function invalidLine(line: string): Error {
  return protocolError(JSON.stringify(line.slice(0, 40)))
}

function protocolError(detail: string): Error {
  return new Error(`The server's response is not in the Redis protocol: ${detail}`)
}
