const INITIAL_BUFFER_BYTES = 256
/** The largest reply that is buffered, in bytes. */
export const MAX_FRAME_BYTES: number = 16 * 1024 * 1024
/** The size of a reply's header: request id, zxid and error number. */
const REPLY_HEADER_BYTES = 16
/** The length that encodes a null buffer or string. */
const NULL_LENGTH = -1

/** Encodes one frame in Jute, ZooKeeper's serialisation format: big-endian and length-prefixed. */
export class JuteWriter {
  #bytes = Buffer.allocUnsafe(INITIAL_BUFFER_BYTES)
  /** The number of bytes used. It starts at 4, because the frame begins with its length. */
  #length = 4

  int(value: number): this {
    const offset = this.#reserve(4)
    this.#bytes.writeInt32BE(value, offset)
    return this
  }

  long(value: bigint): this {
    const offset = this.#reserve(8)
    this.#bytes.writeBigInt64BE(value, offset)
    return this
  }

  bool(value: boolean): this {
    const offset = this.#reserve(1)
    this.#bytes[offset] = value ? 1 : 0
    return this
  }

  buffer(value: Uint8Array): this {
    this.int(value.length)
    const offset = this.#reserve(value.length)
    this.#bytes.set(value, offset)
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

  /** Returns the finished frame, including its length prefix. */
  frame(): Buffer {
    this.#bytes.writeInt32BE(this.#length - 4)
    return this.#bytes.subarray(0, this.#length)
  }

  #reserve(size: number): number {
    const offset = this.#length
    this.#length += size
    if (this.#length > this.#bytes.length) {
      const largerBuffer = Buffer.allocUnsafe(Math.max(this.#length, this.#bytes.length * 2))
      largerBuffer.set(this.#bytes.subarray(0, offset))
      this.#bytes = largerBuffer
    }
    return offset
  }
}

/** Decodes the Jute values of one frame. Throws if a value extends past the end of the frame. */
export class JuteReader {
  readonly #bytes: Buffer
  #offset = 0

  /** `bytes` excludes the frame's length prefix. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  int(): number {
    return this.#bytes.readInt32BE(this.#skip(4))
  }

  long(): bigint {
    return this.#bytes.readBigInt64BE(this.#skip(8))
  }

  /** Reads a 64-bit integer as a number, which is exact up to 2⁵³. */
  number(): number {
    const offset = this.#skip(8)
    return this.#bytes.readInt32BE(offset) * 2 ** 32 + this.#bytes.readUInt32BE(offset + 4)
  }

  bool(): boolean {
    return this.#bytes[this.#skip(1)] !== 0
  }

  /** Returns a copy of the bytes. A null buffer is read as empty. */
  buffer(): Buffer {
    return Buffer.from(this.#slice())
  }

  /** A null string is read as empty. */
  string(): string {
    return this.#slice().toString()
  }

  strings(): string[] {
    const values: string[] = []
    for (let remainingCount = this.int(); remainingCount > 0; remainingCount--) values.push(this.string())
    return values
  }

  #slice(): Buffer {
    const length = this.int()
    const offset = this.#skip(length === NULL_LENGTH ? 0 : length)
    return this.#bytes.subarray(offset, this.#offset)
  }

  #skip(size: number): number {
    const offset = this.#offset
    if (size < 0 || size > this.#bytes.length - offset)
      throw new Error(
        `a reply is damaged: a field needs ${size} bytes, but only ${this.#bytes.length - offset} remain`,
      )
    this.#offset = offset + size
    return offset
  }
}

/** One message, without its length prefix. */
export interface Frame {
  /** The frame's contents, or only its header if `size` exceeds {@link MAX_FRAME_BYTES}. */
  readonly bytes: Buffer
  readonly size: number
}

/**
 * Splits the bytes received on a connection into frames. Chunks are joined only when enough have arrived, so
 * a large frame is not copied repeatedly.
 */
export class FrameSplitter {
  #chunks: Buffer[] = []
  #bufferedBytes = 0
  /** How many bytes must be buffered before the next frame, or its length, can be read. */
  #neededBytes = 4
  /** How many bytes of an oversized frame are still to be discarded. */
  #bytesToDiscard = 0
  /**
   * True until the first frame has been read. That frame is a short handshake reply, so a huge length prefix
   * means that the server is not speaking ZooKeeper's protocol.
   */
  #isFirstFrame = true

  /** Returns the frames that this chunk completes. Throws on an impossible length. */
  push(chunk: Buffer): readonly Frame[] {
    const keptBytes = this.#skip(chunk)
    if (keptBytes.length > 0) this.#chunks.push(keptBytes)
    this.#bufferedBytes += keptBytes.length
    const frames: Frame[] = []
    if (this.#bufferedBytes < this.#neededBytes) return frames
    let remainingBytes = this.#chunks.length === 1 ? keptBytes : Buffer.concat(this.#chunks)
    while (remainingBytes.length >= (this.#neededBytes = this.#bytesNeededFor(remainingBytes))) {
      const frame = {
        bytes: remainingBytes.subarray(4, this.#neededBytes),
        size: remainingBytes.readInt32BE(),
      }
      frames.push(frame)
      this.#isFirstFrame = false
      this.#bytesToDiscard = frame.size - frame.bytes.length
      remainingBytes = this.#skip(remainingBytes.subarray(this.#neededBytes))
    }
    this.#chunks = remainingBytes.length === 0 ? [] : [remainingBytes]
    this.#bufferedBytes = remainingBytes.length
    return frames
  }

  #skip(bytes: Buffer): Buffer {
    const discardedByteCount = Math.min(this.#bytesToDiscard, bytes.length)
    this.#bytesToDiscard -= discardedByteCount
    return discardedByteCount === 0 ? bytes : bytes.subarray(discardedByteCount)
  }

  #bytesNeededFor(bytes: Buffer): number {
    if (bytes.length < 4) return 4
    const size = bytes.readInt32BE()
    if (size < 0 || (size > MAX_FRAME_BYTES && this.#isFirstFrame))
      throw new Error('the reply is not from ZooKeeper: check the port, and whether the server expects TLS')
    return 4 + (size > MAX_FRAME_BYTES ? REPLY_HEADER_BYTES : size)
  }
}
