import { randomUUID } from 'node:crypto'
import { EngineError } from '../../../engine/engine.js'
import type {
  ProofTerms,
  Entrant,
  Line,
  LineSession,
  LineSessionListener,
  Proven,
  Reservation,
  StoredPlace,
} from '../sequential/adapter.js'
import { ZooKeeperError } from '../clients/errors.js'
import type { Proof, Session, Step } from '../clients/session.js'
import { EphemeralBudget } from './ephemeral-budget.js'
import { afterWriting, engineErrorOf, engineErrors, unless } from './errors.js'
import { Listings } from './listings.js'
import { newPermit, ZooKeeperPermits } from './permits.js'
import { newReservation, ZooKeeperReservations } from './reservations.js'
import { ZooKeeperTexts } from './counters.js'
import {
  dataOf,
  describeChildren,
  nameIn,
  newPlace,
  ownerIn,
  partOf,
  placeAt,
  placeBeside,
} from './layout.js'

const NOTHING = Buffer.alloc(0)
const PROVEN = 2 / 3
/** No name is encoded so: what is not locked lies here. */
const PROCESSES = '/~processes'
const IDENTITY = '/~id'
const WRITES = '/~writes-'
/** As long as the suffix that the server appends to a sequential node. */
const SEQUENCE = '0000000000'
/** With `acl: 'creator'`, the presence nodes of another user are unreadable. Its processes then count as unknown. */
const HIDDEN = ['NoNode', 'NoAuth'] as const

/** The root node on the server, and the option `zookeeper.maxEphemeralBytes`. */
export interface LineLimits {
  readonly root?: string
  readonly maxEphemeralBytes?: number | undefined
}

/** Places as ephemeral, sequential nodes below one node for each name. */
export class ZooKeeperLine implements LineSession {
  readonly trustMs: number
  readonly texts: ZooKeeperTexts
  readonly permits: ZooKeeperPermits
  readonly reservations: ZooKeeperReservations
  readonly #session: Session
  readonly #listings: Listings
  /** Where this process is, for operators. */
  readonly #process: string
  readonly #root: string
  readonly #budget: EphemeralBudget

  constructor(session: Session, process: string, { root = '', maxEphemeralBytes }: LineLimits = {}) {
    this.#root = root
    this.#budget = new EphemeralBudget(root, maxEphemeralBytes)
    this.#session = session
    this.#listings = new Listings(session)
    this.#process = process
    const makeParent = (path: string): Promise<void> => this.#makeParent(path)
    this.texts = new ZooKeeperTexts(session, makeParent, this.#budget)
    const proven = (proof: Proof): Proven => this.#proven(proof)
    this.permits = new ZooKeeperPermits({ session, process, makeParent, proven })
    this.reservations = new ZooKeeperReservations(session, makeParent)
    this.trustMs = session.timeoutMs * PROVEN
  }

  get state(): LineSession['state'] {
    return this.#session.state
  }

  get trouble(): Error | undefined {
    return this.#session.trouble
  }

  listen(listener: LineSessionListener): () => void {
    return this.#session.listen(listener)
  }

  reserve(entrant: Entrant): Reservation {
    return this.#budget.reserve(newPath(entrant) + SEQUENCE)
  }

  async enter(entrant: Entrant): Promise<Proven & { readonly place: StoredPlace; readonly line: Line }> {
    const path = lineOf(entrant.name)
    const data = dataOf(entrant.owner, this.#process)
    const [created, line] = await this.#below(path, () => {
      // Both leave in this turn, and the server keeps their order: the list shows whoever was before.
      const creating = this.#session.create(newPlace(path, entrant), data, 'ephemeral-sequential')
      const listing = this.#listings.list(path)
      listing.catch(() => undefined)
      return creating.then(async (made) => [made, await listing.catch(afterWriting)] as const)
    })
    const place = placeAt(created.path)
    if (place === undefined) throw new TypeError(`ZooKeeper has made ${created.path}, which is no place`)
    return { place, line, ...this.#proven(created.proof) }
  }

  async enterBeside(
    entrant: Entrant,
    beside: StoredPlace,
  ): Promise<(Proven & { readonly place: StoredPlace }) | undefined> {
    const path = placeBeside(beside, entrant)
    const place = placeAt(path)
    const data = dataOf(entrant.owner, this.#process)
    const done = await unless(
      'NoNode',
      this.#session.multi([
        { op: 'check', path: beside.path },
        { op: 'create', path, data, mode: 'ephemeral' },
      ]),
    )
    return done && place && { place, ...this.#proven(done.proof) }
  }

  async look(name: string, fresh = false): Promise<Line> {
    const path = lineOf(name)
    const synced = fresh ? this.#session.sync(path) : undefined
    synced?.catch(() => undefined)
    const line = await unless('NoNode', this.#listings.list(path))
    if (synced !== undefined) await engineErrors(synced)
    return line ?? { places: [], strange: false, token: 0 }
  }

  async watch(
    place: StoredPlace,
    onChange: () => void,
  ): Promise<{ readonly owner: string; readonly stop: () => void } | undefined> {
    const found = await unless('NoNode', this.#session.getData(place.path, onChange))
    if (found === undefined) return undefined
    const stop = (): void => {
      this.#session.unwatch(place.path, onChange)
    }
    return { owner: ownerIn(found.data, place), stop }
  }

  async ownerOf(place: StoredPlace): Promise<string | undefined> {
    const found = await unless('NoNode', this.#session.getData(place.path))
    return found && ownerIn(found.data, place)
  }

  async createdAt({ path }: StoredPlace): Promise<number | undefined> {
    return (await unless('NoNode', this.#session.getData(path)))?.stat.ctime
  }

  async provePlace(
    { path }: StoredPlace,
    { owner, token }: ProofTerms,
  ): Promise<(Proven & { readonly token: number }) | undefined> {
    const own: Step =
      owner === undefined
        ? { op: 'check', path }
        : { op: 'setData', path, data: dataOf(owner, this.#process) }
    const counted = token ? await this.#countedStep(path.slice(0, path.lastIndexOf('/'))) : []
    const done = await unless('NoNode', this.#session.multi([own, ...counted]))
    if (done === undefined) return undefined
    return { ...this.#proven(done.proof), token: token ? (done.results.at(-1)?.stat?.mzxid ?? 0) : 0 }
  }

  async prove(places: readonly StoredPlace[]): Promise<Proven & { readonly gone: ReadonlySet<StoredPlace> }> {
    const gone = new Set<StoredPlace>()
    for (;;) {
      const left = places.filter((place) => !gone.has(place))
      try {
        const { proof } = await this.#session.multi(left.map(({ path }) => ({ op: 'check', path })))
        return { ...this.#proven(proof), gone }
      } catch (error) {
        // A missing node fails the whole transaction, and the error names its step.
        const missing = error instanceof ZooKeeperError && error.code === 'NoNode' ? error.step : undefined
        const place = left[missing ?? -1]
        if (place === undefined) throw engineErrorOf(error)
        gone.add(place)
      }
    }
  }

  async leave({ path }: StoredPlace): Promise<boolean> {
    return (await unless('NoNode', this.#session.delete(path))) !== undefined
  }

  /** The counter belongs to the parent node, and the server refuses to delete a node that has children. */
  async resetSequence(name: string): Promise<void> {
    const path = lineOf(name)
    try {
      await unless(['NoNode', 'NotEmpty'], this.#session.delete(path))
    } catch (error) {
      if (!(error instanceof EngineError) || error.kind !== 'refused') throw error
      const why = `The sequence numbers of ${this.#root}${path} are used up. Delete that node to restart them`
      throw new EngineError(`${why}: ${error.message}`, error)
    }
  }

  async describe(name: string): Promise<string> {
    const path = lineOf(name)
    const children = await unless('NoNode', this.#session.children(path))
    return `Node '${this.#root}${path}' holds ${describeChildren(children?.names ?? [])}`
  }

  async countWrites(): Promise<number> {
    const reservation = this.#budget.reserve(WRITES + SEQUENCE)
    try {
      const made = await this.#below('/', () => this.#session.create(WRITES, NOTHING, 'ephemeral-sequential'))
      await unless('NoNode', this.#session.delete(made.path))
      return made.stat.czxid
    } finally {
      reservation.free()
    }
  }

  async names(): Promise<readonly string[]> {
    const children = await unless('NoNode', this.#session.children('/'))
    return children?.names.flatMap((part) => nameIn(part) ?? []) ?? []
  }

  async tell(client: string, card: string): Promise<void> {
    const path = `${PROCESSES}/${client}`
    const data = Buffer.from(card)
    if ((await unless('NoNode', this.#session.setData(path, data))) !== undefined) return
    await this.#below(PROCESSES, () => this.#session.create(path, data, 'ephemeral'))
  }

  async cardOf(client: string): Promise<string | undefined> {
    const found = await unless(HIDDEN, this.#session.getData(`${PROCESSES}/${partOf(client)}`))
    return found?.data.toString()
  }

  async clients(): Promise<readonly string[]> {
    return (await unless(HIDDEN, this.#session.children(PROCESSES)))?.names ?? []
  }

  async forget(client: string): Promise<void> {
    await unless('NoNode', this.#session.delete(`${PROCESSES}/${client}`))
  }

  async identify(): Promise<string> {
    for (;;) {
      const found = await unless('NoNode', this.#session.getData(IDENTITY))
      if (found !== undefined) return found.data.toString()
      await engineErrors(this.#session.ensureRoot())
      const id = Buffer.from(randomUUID())
      await unless(['NodeExists', 'NoNode'], this.#session.create(IDENTITY, id, 'persistent'))
    }
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  /** What a shorter proof gives away is taken off its beginning. */
  #proven({ sentAtMs, lastsMs }: Proof): Proven {
    return { provenAtMs: sentAtMs - Math.max(0, this.trustMs - lastsMs) }
  }

  /** Writes to the node above the places, and nothing else to it: its number is a token, and wakes nobody. */
  async #countedStep(path: string): Promise<readonly Step[]> {
    const found = await unless('NoNode', this.#session.getData(path))
    return [{ op: 'setData', path, data: found?.data ?? NOTHING }]
  }

  /** Makes what is missing above a new node first. */
  async #below<T>(path: string, work: () => Promise<T>): Promise<T> {
    for (;;) {
      const done = await unless('NoNode', work())
      if (done !== undefined) return done
      await this.#makeParent(path)
    }
  }

  async #makeParent(path: string): Promise<void> {
    if (path === '/') return engineErrors(this.#session.ensureRoot())
    try {
      await this.#session.create(path, NOTHING, 'container')
    } catch (error) {
      if (!(error instanceof ZooKeeperError)) throw error
      // An operator has deleted the root, or Curator had created it as a container. Its ancestors may be gone too.
      if (error.code === 'NoNode') await this.#makeParent('/')
      else if (error.code !== 'NodeExists') throw engineErrorOf(error)
    }
  }
}

function newPath(entrant: Entrant): string {
  const { name, kind, id } = entrant
  if (kind === 'permit') return newPermit(name, id)
  return kind === 'reservation' ? newReservation(entrant) : newPlace(lineOf(name), entrant)
}

function lineOf(name: string): string {
  return `/${partOf(name)}`
}
