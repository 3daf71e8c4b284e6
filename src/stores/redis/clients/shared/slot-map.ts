import { systemClock } from '../../../../util/clock.js'
import { toPortError } from '../errors.js'
import { PortError, type Primaries, type RawReply } from '../adapter.js'
import { slotOf } from '../slot.js'

const AT_MOST_EVERY_MS = 500
/** A slot may move without anybody here being told. */
const LOOK_AFTER_MS = 4_000

interface Range {
  readonly from: number
  readonly to: number
  readonly address: string
}

/** How slots are asked for. */
export interface SlotQuestion {
  /** Sends CLUSTER SLOTS. */
  ask(): Promise<RawReply>
  /** The host of a server that does not know its own name. */
  readonly host: string
  /** Turns an address as servers tell it into the one that the client reaches it by. */
  readonly reachedBy?: ((address: string) => string) | undefined
}

/** Which primary of a cluster has which slots, asked for by ourselves, where a client knows but does not tell. */
export class AskedSlots implements Primaries {
  readonly #question: SlotQuestion
  #ranges: readonly Range[] | undefined
  #asking: Promise<void> | undefined
  #askedAtMs = -Infinity

  constructor(question: SlotQuestion) {
    this.#question = question
  }

  /** The primaries that are known. */
  get addresses(): readonly string[] {
    return [...new Set(this.#ranges?.map(({ address }) => address))]
  }

  /** Rejects with {@link PortError} when nobody tells. */
  async known(): Promise<void> {
    if (this.#ranges !== undefined) return
    try {
      await this.#look()
    } catch (error) {
      const { message, kind } = toPortError({ error, unbroken: false, cluster: true })
      throw new PortError(message, { kind, outcome: 'not-applied', cause: error })
    }
  }

  addressOf(key: string): string {
    if (systemClock.now() - this.#askedAtMs > LOOK_AFTER_MS) this.refresh()
    const slot = slotOf(key)
    return this.#ranges?.find(({ from, to }) => from <= slot && slot <= to)?.address ?? ''
  }

  refresh(): void {
    if (systemClock.now() - this.#askedAtMs < AT_MOST_EVERY_MS) return
    this.#look().catch(() => undefined)
  }

  #look(): Promise<void> {
    this.#askedAtMs = systemClock.now()
    this.#asking ??= this.#learn().finally(() => {
      this.#asking = undefined
    })
    return this.#asking
  }

  async #learn(): Promise<void> {
    const ranges = rangesIn(await this.#question.ask(), this.#question)
    if (ranges.length > 0) this.#ranges = ranges
  }
}

function rangesIn(reply: RawReply, { host, reachedBy }: SlotQuestion): Range[] {
  return listOf(reply).map((entry) => {
    const [from, to, primary] = listOf(entry)
    const [name, port] = listOf(primary)
    const known = typeof name === 'string' && name !== '' && name !== '?'
    const address = `${known ? name : host}:${String(port)}`
    return { from: Number(from), to: Number(to), address: reachedBy?.(address) ?? address }
  })
}

function listOf(reply: RawReply | undefined): readonly RawReply[] {
  return Array.isArray(reply) ? (reply as readonly RawReply[]) : []
}
