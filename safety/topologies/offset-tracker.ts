/**
 * Tracks each primary's replication offset over time. A promoted replica reports the offset at which it took
 * over, which shows from what time on it may lack writes.
 */

/** A server's replication position, from `INFO replication`. */
export interface ReplicationPosition {
  /** The replication ID (`master_replid`). */
  readonly stream: string
  /** The current offset (`master_repl_offset`). */
  readonly offset: number
  /** The replication ID that the server followed before its promotion (`master_replid2`). */
  readonly before: string
  /** The offset at which it stopped following that ID (`second_repl_offset`). */
  readonly until: number
}

interface OffsetSample {
  readonly at: number
  readonly offset: number
}

export class OffsetTracker {
  readonly #samples = new Map<string, OffsetSample[]>()

  /**
   * Records a primary's position from a poll sent at `at`. If the primary is new, returns the last time up to
   * which it is known to have all writes.
   */
  observe({ stream, offset, before, until }: ReplicationPosition, at: number): number | undefined {
    const samples = this.#samples.get(stream)
    samples?.push({ at, offset })
    if (samples !== undefined) return undefined
    this.#samples.set(stream, [{ at, offset }])
    const replicatedSamples = this.#samples.get(before)?.filter((sample) => sample.offset < until)
    return replicatedSamples?.at(-1)?.at
  }
}

/** Parses the replication position from the output of INFO. */
export function parsePosition(info: string): ReplicationPosition {
  const field = (name: string): string => new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1] ?? ''
  return {
    ...{ stream: field('master_replid'), offset: Number(field('master_repl_offset')) },
    ...{ before: field('master_replid2'), until: Number(field('second_repl_offset')) },
  }
}
