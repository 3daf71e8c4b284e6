import type { IoredisClient } from './client.js'

/** With 64 callers at once, 8, 16 and 32 gave 0.92, 1.03 and 1.07 of the floor's rate, and all in one write 0.70. */
const ARGS_PER_WRITE = 128

/** A stream that keeps what is written until it is told to go on. */
interface Corkable {
  cork(): void
  uncork(): void
}

/**
 * Lets the commands of one turn of the event loop go out together: a system call each would cost more
 * than all the rest. The first one goes at once and the others in pieces, so that the server is at work
 * while the next piece is made.
 */
export class WriteBatcher {
  /** Commands of this turn. */
  #commandsThisTick = 0
  /** Their words since the last write. */
  #unflushedArgs = 0
  /** The client may have another stream by the time that this one is to go on. */
  #corked: Corkable | undefined

  /** A command is about to be sent. */
  beforeSend(client: IoredisClient): void {
    const before = this.#commandsThisTick++
    if (before === 0) process.nextTick(this.#flush)
    else if (before === 1) this.#cork(client.stream)
  }

  /** A command of so many words was sent. */
  afterSend(argCount: number): void {
    this.#unflushedArgs += argCount
    if (this.#corked === undefined || this.#unflushedArgs < ARGS_PER_WRITE) return
    this.#unflushedArgs = 0
    this.#corked.uncork()
    this.#corked.cork()
  }

  #cork(stream: Partial<Corkable> | undefined): void {
    if (!isCorkable(stream)) return
    stream.cork()
    this.#corked = stream
  }

  readonly #flush = (): void => {
    this.#corked?.uncork()
    this.#corked = undefined
    this.#commandsThisTick = 0
    this.#unflushedArgs = 0
  }
}

function isCorkable(stream: Partial<Corkable> | undefined): stream is Corkable {
  return typeof stream?.cork === 'function' && typeof stream.uncork === 'function'
}
