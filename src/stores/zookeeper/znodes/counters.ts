import type { Reservation } from '../sequential/adapter.js'
import type { NewText, StoredText, TextKind, TextStore } from '../sequential/counter-data.js'
import { ZooKeeperError, type ZooKeeperErrorCode } from '../clients/errors.js'
import type { Session, Step } from '../clients/session.js'
import type { EphemeralBudget } from './ephemeral-budget.js'
import { engineErrorOf, unless } from './errors.js'
import { partOf } from './layout.js'

const NOTHING = Buffer.alloc(0)
/** What says that somebody else was faster. */
const LATE: ReadonlySet<ZooKeeperErrorCode> = new Set<ZooKeeperErrorCode>([
  'NoNode',
  'NodeExists',
  'BadVersion',
])
/** Whatever is below a name besides its text. */
const BESIDE: Readonly<Record<TextKind, readonly string[]>> = { latch: [], permits: ['leases', 'locks'] }

/** A node below that of the name. Each write counts up the version of the one above, which goes on where the text is made anew. */
export class ZooKeeperTexts implements TextStore {
  readonly #session: Session
  readonly #makeParent: (path: string) => Promise<void>
  readonly #budget: EphemeralBudget
  /** The ephemeral nodes that this session has or may have, by path. Each write replaces the entry. */
  readonly #ephemeral = new Map<string, { readonly reservation: Reservation }>()

  constructor(session: Session, makeParent: (path: string) => Promise<void>, budget: EphemeralBudget) {
    this.#budget = budget
    this.#session = session
    this.#makeParent = makeParent
  }

  async read(name: string, kind: TextKind, onChange?: () => void): Promise<StoredText> {
    const path = `/${partOf(name)}`
    const entry = this.#ephemeral.get(`${path}/${kind}`)
    // In this order: what is written over that version has seen this text.
    const [above, text] = await Promise.all([
      unless('NoNode', this.#session.children(path)),
      unless('NoNode', this.#session.getData(`${path}/${kind}`, onChange)),
    ])
    if (text?.stat.ephemeralOwner !== this.#session.id) this.#free(`${path}/${kind}`, entry)
    const strange = above?.names.some((one) => one !== kind && !BESIDE[kind].includes(one)) ?? false
    const hasQueue = above?.names.includes('locks') ?? false
    return { text: text?.data.toString(), version: above?.stat.version ?? -1, strange, hasQueue }
  }

  async write(name: string, kind: TextKind, { text, lasting, before }: NewText): Promise<boolean> {
    const above = `/${partOf(name)}`
    if (before.version < 0) {
      await this.#makeParent(above)
      return false
    }
    const path = `${above}/${kind}`
    const mode = lasting ? 'persistent' : 'ephemeral'
    // Made anew, since it may have to last longer or shorter than before.
    const steps: Step[] = [{ op: 'setData', path: above, data: NOTHING, version: before.version }]
    if (before.text !== undefined) steps.push({ op: 'delete', path })
    if (text !== undefined) steps.push({ op: 'create', path, data: Buffer.from(text), mode })
    const entry = this.#ephemeral.get(path)
    const isEphemeral = text !== undefined && !lasting
    if (isEphemeral)
      this.#ephemeral.set(path, { reservation: entry?.reservation ?? this.#budget.reserve(path) })
    try {
      await this.#session.multi(steps)
      if (!isEphemeral) this.#free(path, entry)
      return true
    } catch (error) {
      if (error instanceof ZooKeeperError && LATE.has(error.code)) return false
      throw engineErrorOf(error)
    }
  }

  /** Frees the room of a node that is not this session's any more, unless a later write may have recreated it. */
  #free(path: string, entry: { readonly reservation: Reservation } | undefined): void {
    if (entry === undefined || this.#ephemeral.get(path) !== entry) return
    entry.reservation.free()
    this.#ephemeral.delete(path)
  }
}
