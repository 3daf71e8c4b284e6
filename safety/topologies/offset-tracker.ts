/**
 * Tracks each primary's replication offset over time, to find out which writes a failover lost. A promoted
 * replica reports the offset at which it took over. Writes made after the old primary reached that offset are
 * lost.
 */

/** A server's replication position, from `INFO replication`. */
export interface ReplicationPosition {
  /** The replication ID (`master_replid`). */
  readonly stream: string
  /** The current offset (`master_repl_offset`). */
  readonly offset: number
  /** The replication ID that the server followed before its promotion (`master_replid2`). */
  readonly before: string
  /** The offset at which the server stopped following its previous primary (`second_repl_offset`). */
  readonly until: number
}

interface OffsetSample {
  readonly at: number
  readonly offset: number
}

export class OffsetTracker {
  readonly #samplesByReplicationId = new Map<string, OffsetSample[]>()

  /**
   * Records a primary's replication position from one poll. On the first poll of a newly promoted primary,
   * returns the time up to which that server is known to have all writes. Otherwise returns undefined.
   */
  observe({ stream, offset, before, until }: ReplicationPosition, polledAt: number): number | undefined {
    const samples = this.#samplesByReplicationId.get(stream)
    samples?.push({ at: polledAt, offset })
    if (samples !== undefined) return undefined
    this.#samplesByReplicationId.set(stream, [{ at: polledAt, offset }])
    const replicatedSamples = this.#samplesByReplicationId
      .get(before)
      ?.filter((sample) => sample.offset < until)
    return replicatedSamples?.at(-1)?.at
  }
}

/** Parses the replication position from the output of INFO. */
export function parsePosition(info: string): ReplicationPosition {
  const readField = (name: string): string => new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1] ?? ''
  return {
    ...{ stream: readField('master_replid'), offset: Number(readField('master_repl_offset')) },
    ...{ before: readField('master_replid2'), until: Number(readField('second_repl_offset')) },
  }
}
