const FIRST_SIZE = 256
/** The largest reply that is buffered, in bytes. */
export const LONGEST_FRAME: number = 16 * 1024 * 1024
/** The size of a reply's header: request id, zxid and error number. */
const HEADER_SIZE = 16
const NONE = -1

/** Puts the values of one frame in a row, as Jute does, ZooKeeper's own format: big-endian, with lengths in front. */
export class JuteWriter {
  #bytes = Buffer.allocUnsafe(FIRST_SIZE)
  /** The frame's own length comes first. */
  #length = 4

  int(value: number): this {
    const at = this.#room(4)
    this.#bytes.writeInt32BE(value, at)
    return this
  }

  long(value: bigint): this {
    const at = this.#room(8)
    this.#bytes.writeBigInt64BE(value, at)
    return this
  }

  bool(value: boolean): this {
    const at = this.#room(1)
    this.#bytes[at] = value ? 1 : 0
    return this
  }

  buffer(value: Uint8Array): this {
    this.int(value.length)
    const at = this.#room(value.length)
    this.#bytes.set(value, at)
    return this
  }

  string(value: string): this {
    return this.buffer(Buffer.from(value))
  }

  strings(values: readonly string[]): this {
    this.int(values.length)
    for (const value of values) this.string(value)
    return this
  }

  /** All of it, with its length in front. */
  frame(): Buffer {
    this.#bytes.writeInt32BE(this.#length - 4)
    return this.#bytes.subarray(0, this.#length)
  }

  #room(size: number): number {
    const at = this.#length
    this.#length += size
    if (this.#length > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.#length, this.#bytes.length * 2))
      larger.set(this.#bytes.subarray(0, at))
      this.#bytes = larger
    }
    return at
  }
}

/** Takes the values of one frame apart. Throws where the frame is too short for what it says. */
export class JuteReader {
  readonly #bytes: Buffer
  #at = 0

  /** `bytes`: without the frame's own length. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  int(): number {
    return this.#bytes.readInt32BE(this.#skip(4))
  }

  long(): bigint {
    return this.#bytes.readBigInt64BE(this.#skip(8))
  }

  /** A long as a number: exact up to 2⁵³. */
  number(): number {
    const at = this.#skip(8)
    return this.#bytes.readInt32BE(at) * 2 ** 32 + this.#bytes.readUInt32BE(at + 4)
  }

  bool(): boolean {
    return this.#bytes[this.#skip(1)] !== 0
  }

  /** A copy; empty for none. */
  buffer(): Buffer {
    return Buffer.from(this.#piece())
  }

  /** Empty for none. */
  string(): string {
    return this.#piece().toString()
  }

  strings(): string[] {
    const values: string[] = []
    for (let left = this.int(); left > 0; left--) values.push(this.string())
    return values
  }

  #piece(): Buffer {
    const length = this.int()
    const at = this.#skip(length === NONE ? 0 : length)
    return this.#bytes.subarray(at, this.#at)
  }

  #skip(size: number): number {
    const at = this.#at
    if (size < 0 || size > this.#bytes.length - at)
      throw new Error(
        `a reply is damaged: a field needs ${size} bytes, but only ${this.#bytes.length - at} remain`,
      )
    this.#at = at + size
    return at
  }
}

/** One message, without its length prefix. */
export interface Frame {
  /** Only the header if `size` exceeds {@link LONGEST_FRAME}. */
  readonly bytes: Buffer
  readonly size: number
}

/** Splits a connection's bytes into frames. A byte is copied once or twice, however many chunks a frame arrives in. */
export class FrameSplitter {
  #chunks: Buffer[] = []
  #size = 0
  /** How many bytes must be buffered before the next frame, or its length, can be read. */
  #needed = 4
  /** How many bytes of an oversized frame are still to be discarded. */
  #skipping = 0
  /** The first frame is a short handshake. A huge length there is the text of another protocol. */
  #isFirst = true

  /** Returns the frames that this chunk completes. Throws on an impossible length. */
  take(chunk: Buffer): readonly Frame[] {
    const kept = this.#skip(chunk)
    if (kept.length > 0) this.#chunks.push(kept)
    this.#size += kept.length
    const frames: Frame[] = []
    if (this.#size < this.#needed) return frames
    let rest = this.#chunks.length === 1 ? kept : Buffer.concat(this.#chunks)
    while (rest.length >= (this.#needed = this.#neededFor(rest))) {
      const frame = { bytes: rest.subarray(4, this.#needed), size: rest.readInt32BE() }
      frames.push(frame)
      this.#isFirst = false
      this.#skipping = frame.size - frame.bytes.length
      rest = this.#skip(rest.subarray(this.#needed))
    }
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#size = rest.length
    return frames
  }

  #skip(bytes: Buffer): Buffer {
    const count = Math.min(this.#skipping, bytes.length)
    this.#skipping -= count
    return count === 0 ? bytes : bytes.subarray(count)
  }

  #neededFor(bytes: Buffer): number {
    if (bytes.length < 4) return 4
    const size = bytes.readInt32BE()
    if (size < 0 || (size > LONGEST_FRAME && this.#isFirst))
      throw new Error('the reply is not from ZooKeeper: check the port, and whether it expects TLS')
    return 4 + (size > LONGEST_FRAME ? HEADER_SIZE : size)
  }
}
