/** A minimal RESP codec for tests: encodes commands, splits a stream into values, and decodes them. */

/** A decoded value. Maps become flat arrays, and error replies become `Error` objects. */
export type Value = null | number | bigint | boolean | string | Error | Value[]

const CR = 13

/** Encodes a command as an array of bulk strings. */
export function encode(command: readonly (string | Buffer)[]): Buffer {
  const parts: Buffer[] = [Buffer.from(`*${command.length}\r\n`)]
  for (const word of command) {
    const bytes = Buffer.from(word)
    parts.push(Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n'))
  }
  return Buffer.concat(parts)
}

interface Parsed {
  readonly value: Value
  readonly end: number
}

/** Decodes the value at `start`, or returns undefined if it is incomplete. */
export function parse(bytes: Buffer, start = 0): Parsed | undefined {
  const lineEnd = bytes.indexOf('\r\n', start)
  if (lineEnd < 0) return undefined
  const type = String.fromCharCode(bytes[start] ?? CR)
  const line = bytes.toString('utf8', start + 1, lineEnd)
  const next = lineEnd + 2
  if ('$=!'.includes(type)) return parseBulk(bytes, type, Number(line), next)
  if ('*~>'.includes(type)) return parseMany(bytes, Number(line), next)
  if (type === '%') return parseMany(bytes, Number(line) * 2, next)
  if (type === '|') return parseAttributed(bytes, Number(line) * 2, next)
  return { value: parseLine(type, line), end: next }
}

function parseBulk(bytes: Buffer, type: string, length: number, start: number): Parsed | undefined {
  if (length < 0) return { value: null, end: start }
  const end = start + length
  if (bytes.length < end + 2) return undefined
  const text = bytes.toString('utf8', start, end)
  return { value: type === '!' ? new Error(text) : text, end: end + 2 }
}

function parseMany(bytes: Buffer, count: number, start: number): Parsed | undefined {
  if (count < 0) return { value: null, end: start }
  const value: Value[] = []
  let end = start
  for (let i = 0; i < count; i++) {
    const item = parse(bytes, end)
    if (item === undefined) return undefined
    value.push(item.value)
    end = item.end
  }
  return { value, end }
}

function parseAttributed(bytes: Buffer, count: number, start: number): Parsed | undefined {
  const attributes = parseMany(bytes, count, start)
  return attributes === undefined ? undefined : parse(bytes, attributes.end)
}

function parseLine(type: string, line: string): Value {
  switch (type) {
    case '+':
      return line
    case '-':
      return new Error(line)
    case ':':
    case ',':
      return Number(line)
    case '(':
      return BigInt(line)
    case '#':
      return line === 't'
    case '_':
      return null
    default:
      // An inline command: space-separated arguments on one line.
      return (type + line).trim().split(/\s+/)
  }
}

/** One complete value from a stream, both raw and decoded. */
export interface Frame {
  readonly bytes: Buffer
  readonly value: Value
}

/**
 * Splits a stream into complete values. Each byte is scanned twice, however many chunks a value arrives in.
 */
export class Splitter {
  #buffer: Buffer = Buffer.alloc(0)
  /** How far the current value has been scanned. `#missing` counts the elements that it still needs. */
  #offset = 0
  #missing = 1

  push(chunk: Buffer): Frame[] {
    this.#buffer = this.#buffer.length === 0 ? chunk : Buffer.concat([this.#buffer, chunk])
    const frames: Frame[] = []
    let start = 0
    while (this.#scanValue()) {
      const value = parse(this.#buffer, start)?.value ?? null
      frames.push({ bytes: this.#buffer.subarray(start, this.#offset), value })
      start = this.#offset
    }
    this.#buffer = this.#buffer.subarray(start)
    this.#offset -= start
    return frames
  }

  #scanValue(): boolean {
    while (this.#missing > 0) {
      const lineEnd = this.#buffer.indexOf('\r\n', this.#offset)
      if (lineEnd < 0) return false
      const type = String.fromCharCode(this.#buffer[this.#offset] ?? CR)
      const count = Math.max(Number(this.#buffer.toString('latin1', this.#offset + 1, lineEnd)), -1)
      const end = lineEnd + 2 + ('$=!'.includes(type) && count >= 0 ? count + 2 : 0)
      if (this.#buffer.length < end) return false
      this.#offset = end
      this.#missing += childCount(type, count) - 1
    }
    this.#missing = 1
    return true
  }
}

/** Returns the number of nested values that follow a header line. */
function childCount(type: string, count: number): number {
  if ('*~>'.includes(type)) return Math.max(count, 0)
  if (type === '%') return 2 * count
  // Attributes precede the value that they describe.
  return type === '|' ? 2 * count + 1 : 0
}
