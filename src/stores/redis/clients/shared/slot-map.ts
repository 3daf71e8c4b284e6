import { systemClock } from '../../../../util/clock.js'
import { toAdapterError } from '../errors.js'
import { AdapterError, type PrimaryLocator, type RawReply } from '../adapter.js'
import { slotOf } from '../slot.js'

const MIN_REFRESH_INTERVAL_MS = 500
/** A slot may move without anybody here being told. */
const MAX_AGE_MS = 4_000

interface SlotRange {
  readonly from: number
  readonly to: number
  readonly address: string
}

/** How slots are asked for. */
export interface SlotSource {
  /** Sends CLUSTER SLOTS. */
  querySlots(): Promise<RawReply>
  /** The host of a server that does not know its own name. */
  readonly fallbackHost: string
  /** Turns an address as servers tell it into the one that the client reaches it by. */
  readonly mapAddress?: ((address: string) => string) | undefined
}

/** Which primary of a cluster has which slots, asked for by ourselves, where a client knows but does not tell. */
export class SlotMap implements PrimaryLocator {
  readonly #source: SlotSource
  #ranges: readonly SlotRange[] | undefined
  #pendingFetch: Promise<void> | undefined
  #requestedAtMs = -Infinity

  constructor(source: SlotSource) {
    this.#source = source
  }

  /** The primaries that are known. */
  get addresses(): readonly string[] {
    return [...new Set(this.#ranges?.map(({ address }) => address))]
  }

  /** Rejects with {@link AdapterError} when nobody tells. */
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
    if (systemClock.now() - this.#requestedAtMs > MAX_AGE_MS) this.refresh()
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
    const ranges = parseSlotRanges(await this.#source.querySlots(), this.#source)
    if (ranges.length > 0) this.#ranges = ranges
  }
}

function parseSlotRanges(reply: RawReply, { fallbackHost, mapAddress }: SlotSource): SlotRange[] {
  return listOf(reply).map((entry) => {
    const [from, to, primary] = listOf(entry)
    const [name, port] = listOf(primary)
    const hasName = typeof name === 'string' && name !== '' && name !== '?'
    const address = `${hasName ? name : fallbackHost}:${String(port)}`
    return { from: Number(from), to: Number(to), address: mapAddress?.(address) ?? address }
  })
}

function listOf(reply: RawReply | undefined): readonly RawReply[] {
  return Array.isArray(reply) ? (reply as readonly RawReply[]) : []
}
