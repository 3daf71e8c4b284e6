/**
 * How far each primary had written when: whoever takes over says up to where it has what the one before wrote, and so
 * it is known from when on something may be missing there.
 */

/** What a server says of its stream in INFO. */
export interface Place {
  /** Names the stream that it writes. */
  readonly stream: string
  /** Up to where it has written. */
  readonly offset: number
  /** The stream that it followed before it took over. */
  readonly before: string
  /** It has that one up to here. */
  readonly until: number
}

interface Mark {
  readonly at: number
  readonly offset: number
}

export class Streams {
  readonly #marks = new Map<string, Mark[]>()

  /**
   * Hears what a primary answered to a question that was asked at this time. If it has just taken over, this gives the
   * last moment until when everything is known to have reached it.
   */
  hear({ stream, offset, before, until }: Place, at: number): number | undefined {
    const marks = this.#marks.get(stream)
    marks?.push({ at, offset })
    if (marks !== undefined) return undefined
    this.#marks.set(stream, [{ at, offset }])
    const known = this.#marks.get(before)?.filter((mark) => mark.offset < until)
    return known?.at(-1)?.at
  }
}

/** Reads it in the text of INFO. */
export function placeIn(info: string): Place {
  const field = (name: string): string => new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1] ?? ''
  return {
    ...{ stream: field('master_replid'), offset: Number(field('master_repl_offset')) },
    ...{ before: field('master_replid2'), until: Number(field('second_repl_offset')) },
  }
}
