import type {
  Entrant,
  PermitQueue,
  ReservationStore,
  ReservationTerms,
  StoredPlace,
  StoredReservation,
} from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { unless } from './errors.js'
import { newPlace, partOf, placeAt } from './layout.js'

/** Curator sorts nodes by the text after `lock-`. This sorts after every sequence number, so its node blocks nobody. */
const LAST = 'last'
const LAST_NUMBER = 2 ** 31 - 1
const NODE = /^_c_([\da-f-]{36})-reserved-lock-(-?\d+|last)$/
const DATA = /^(\S+) (\d+) (\d+) (\d+)$/

/**
 * Reservations as nodes below `locks`, the mutex that Curator's semaphore takes for each permit. A node's data is
 * `id waitedMs permits ttlMs`. Released versions of Holdfast do not read these nodes.
 */
export class ZooKeeperReservations implements ReservationStore {
  readonly #session: Session
  readonly #makeParent: (path: string) => Promise<void>

  constructor(session: Session, makeParent: (path: string) => Promise<void>) {
    this.#session = session
    this.#makeParent = makeParent
  }

  async list(
    name: string,
    { fresh, onChange }: Parameters<ReservationStore['list']>[1] = {},
  ): Promise<PermitQueue> {
    const path = queueOf(name)
    const [, listed] = await Promise.all([
      fresh === true ? unless('NoNode', this.#session.sync('/')) : undefined,
      unless('NoNode', this.#session.children(path, onChange)),
    ])
    const places = (listed?.names ?? []).flatMap((child) => queuedAt(`${path}/${child}`) ?? [])
    places.sort((one, other) => one.number - other.number || (one.id < other.id ? -1 : 1))
    return {
      reservations: places.filter(({ kind }) => kind === 'reservation'),
      others: places.filter(({ kind }) => kind !== 'reservation'),
    }
  }

  async read(place: StoredPlace): Promise<StoredReservation | undefined> {
    const found = await unless('NoNode', this.#session.getData(place.path))
    if (found === undefined) return undefined
    // A node with other data counts as expired, and reserves nothing.
    const [, id = '', ...numbers] = DATA.exec(found.data.toString()) ?? []
    const [waitedMs = 0, permits = 0, ttlMs = 0] = numbers.map(Number)
    return { place, version: found.stat.version, id, waitedMs, permits, ttlMs }
  }

  async create(entrant: Entrant, terms: ReservationTerms): Promise<StoredPlace> {
    const blocks = terms.permits > 0
    const path = newReservation(entrant) + (blocks ? '' : LAST)
    for (;;) {
      const creating = this.#session.create(
        path,
        dataOf(terms),
        blocks ? 'ephemeral-sequential' : 'ephemeral',
      )
      const created = await unless('NoNode', creating)
      const place = created && queuedAt(created.path)
      if (place !== undefined) return place
      await this.#makeParent(`/${partOf(entrant.name)}`)
      await this.#makeParent(queueOf(entrant.name))
    }
  }

  async update({ path }: StoredPlace, terms: ReservationTerms): Promise<boolean> {
    if (path.endsWith(LAST) !== terms.permits <= 0) return false
    return (await unless('NoNode', this.#session.setData(path, dataOf(terms)))) !== undefined
  }

  async deleteIfUnchanged({ place, version }: StoredReservation): Promise<void> {
    await unless(['NoNode', 'BadVersion'], this.#session.delete(place.path, version))
  }
}

/** The path of a new reservation, without its number. */
export function newReservation(entrant: Entrant): string {
  return newPlace(queueOf(entrant.name), entrant)
}

function queueOf(name: string): string {
  return `/${partOf(name)}/locks`
}

function queuedAt(path: string): StoredPlace | undefined {
  const [, id, suffix] = NODE.exec(path.slice(path.lastIndexOf('/') + 1)) ?? []
  if (id === undefined) return placeAt(path)
  return { id, kind: 'reservation', number: suffix === LAST ? LAST_NUMBER : Number(suffix), path }
}

function dataOf({ id, waitedMs, permits, ttlMs }: ReservationTerms): Buffer {
  return Buffer.from([id, waitedMs, permits, ttlMs].join(' '))
}
