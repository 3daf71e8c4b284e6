import { systemClock } from '../../../../util/clock.ts'
import { toAdapterError } from '../errors.ts'
import { AdapterError, type PrimaryLocator, type RawReply } from '../adapter.ts'
import { slotOf } from '../slot.ts'

const MIN_REFRESH_INTERVAL_MS = 500
/**
 * The age at which the cached slot map is refreshed by the next lookup. Slots can move without the client
 * being notified.
 */
const MAX_MAP_AGE_MS = 4_000

export interface SlotRange {
  readonly from: number
  readonly to: number
  readonly address: string
}

/** Caches which primary serves each slot, for cluster clients that do not expose their own slot map. */
export class SlotMap implements PrimaryLocator {
  readonly #querySlots: () => Promise<RawReply>
  readonly #fallbackHost: string
  #ranges: readonly SlotRange[] | undefined
  #pendingFetch: Promise<void> | undefined
  #requestedAtMs = -Infinity

  /** `querySlots` sends CLUSTER SLOTS. `fallbackHost` is for a node that does not report its own host. */
  constructor(querySlots: () => Promise<RawReply>, fallbackHost: string) {
    this.#querySlots = querySlots
    this.#fallbackHost = fallbackHost
  }

  /** The addresses of the primaries. Empty until the map has been loaded. */
  get addresses(): readonly string[] {
    return [...new Set(this.#ranges?.map(({ address }) => address))]
  }

  /**
   * Fetches the slot map unless it is already cached. Rejects with {@link AdapterError} if the query fails.
   */
  async load(): Promise<void> {
    if (this.#ranges !== undefined) return
    try {
      await this.#fetchShared()
    } catch (error) {
      const { message, kind } = toAdapterError({ error, sameConnection: false, cluster: true })
      throw new AdapterError(message, { kind, outcome: 'not-applied', cause: error })
    }
  }

  addressOf(key: string): string {
    if (systemClock.now() - this.#requestedAtMs > MAX_MAP_AGE_MS) this.refresh()
    const slot = slotOf(key)
    return this.#ranges?.find(({ from, to }) => from <= slot && slot <= to)?.address ?? ''
  }

  refresh(): void {
    if (systemClock.now() - this.#requestedAtMs < MIN_REFRESH_INTERVAL_MS) return
    this.#fetchShared().catch(() => undefined)
  }

  #fetchShared(): Promise<void> {
    this.#requestedAtMs = systemClock.now()
    this.#pendingFetch ??= this.#fetch().finally(() => {
      this.#pendingFetch = undefined
    })
    return this.#pendingFetch
  }

  async #fetch(): Promise<void> {
    const ranges = parseSlotRanges(await this.#querySlots(), this.#fallbackHost)
    if (ranges.length > 0) this.#ranges = ranges
  }
}

/** Decodes a reply to CLUSTER SLOTS. */
export function parseSlotRanges(reply: RawReply, fallbackHost: string): SlotRange[] {
  return listOf(reply).map((entry) => {
    const [from, to, primary] = listOf(entry)
    const [name, port] = listOf(primary)
    const hasHostName = typeof name === 'string' && name !== '' && name !== '?'
    const address = `${hasHostName ? name : fallbackHost}:${String(port)}`
    return { from: Number(from), to: Number(to), address }
  })
}

function listOf(reply: RawReply | undefined): readonly RawReply[] {
  return Array.isArray(reply) ? (reply as readonly RawReply[]) : []
}
