import { afterTick } from '../../../../util/defer.ts'
import type { IoredisClient } from './client.ts'

/**
 * The socket is flushed once the buffered commands have this many arguments in total. In a benchmark with 64
 * concurrent callers, flushing every 16 to 32 commands gave the best throughput. Flushing only once per tick
 * was about a third slower.
 */
const ARGS_PER_WRITE = 128

/** A stream that buffers writes between `cork()` and `uncork()`. */
interface Corkable {
  cork(): void
  uncork(): void
}

/**
 * Combines the commands of one tick into a few socket writes, because a system call per command would
 * dominate the cost. The first command is written immediately and the rest in chunks, so that the server
 * works while the next chunk is built.
 */
export class WriteBatcher {
  #commandCountThisTick = 0
  #unflushedArgCount = 0
  /** The stream that was corked. The client may have replaced its stream by the time this one is uncorked. */
  #corkedStream: Corkable | undefined

  /** Call before sending a command. Corks the socket from the second command of a tick onwards. */
  beforeSend(client: IoredisClient): void {
    const earlierCommandCount = this.#commandCountThisTick++
    if (earlierCommandCount === 0) afterTick(this.#flush)
    else if (earlierCommandCount === 1) this.#cork(client.stream)
  }

  /** Call after sending a command. Flushes the socket once enough arguments have accumulated. */
  afterSend(argCount: number): void {
    this.#unflushedArgCount += argCount
    if (this.#corkedStream === undefined || this.#unflushedArgCount < ARGS_PER_WRITE) return
    this.#unflushedArgCount = 0
    this.#corkedStream.uncork()
    this.#corkedStream.cork()
  }

  #cork(stream: Partial<Corkable> | undefined): void {
    if (!isCorkable(stream)) return
    stream.cork()
    this.#corkedStream = stream
  }

  readonly #flush = (): void => {
    this.#corkedStream?.uncork()
    this.#corkedStream = undefined
    this.#commandCountThisTick = 0
    this.#unflushedArgCount = 0
  }
}

function isCorkable(stream: Partial<Corkable> | undefined): stream is Corkable {
  return typeof stream?.cork === 'function' && typeof stream.uncork === 'function'
}
