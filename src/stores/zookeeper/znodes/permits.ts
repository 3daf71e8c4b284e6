import type { PermitStore, Proven, StoredPlace } from '../sequential/adapter.js'
import type { Proof, Session, Step } from '../clients/session.js'
import { afterWriting, engineErrors, unless } from './errors.js'
import { dataOf, newPlace, partOf, placeAt } from './layout.js'

/** What a session does with permits. */
export interface PermitSetting {
  readonly session: Session
  /** Where this process is, for operators. */
  readonly process: string
  readonly makeParent: (path: string) => Promise<void>
  readonly proven: (proof: Proof) => Proven
}

/** Permits as those of Curator's semaphore: a node each, below `leases`. An id is the UUID of its node without dashes. */
export class ZooKeeperPermits implements PermitStore {
  readonly #setting: PermitSetting

  constructor(setting: PermitSetting) {
    this.#setting = setting
  }

  async all(name: string, onChange?: () => void): Promise<readonly StoredPlace[]> {
    const { session } = this.#setting
    const path = leasesOf(name)
    const [, listed] = await Promise.all([
      unless('NoNode', session.sync('/')),
      unless('NoNode', session.children(path, onChange)),
    ])
    return permitsAt(path, listed?.names ?? [])
  }

  async add(
    name: string,
    ids: readonly string[],
  ): Promise<Proven & { readonly all: readonly StoredPlace[] }> {
    const { session, process, makeParent, proven } = this.#setting
    const path = leasesOf(name)
    const steps = ids.map((id): Step => ({
      op: 'create',
      path: newPermit(name, id),
      data: dataOf(id, process),
      mode: 'ephemeral-sequential',
    }))
    for (;;) {
      // The list shows whoever was before, since it is asked for behind.
      const adding = session.multi(steps)
      const listing = session.children(path)
      listing.catch(() => undefined)
      const added = await unless('NoNode', adding)
      if (added !== undefined) {
        const { names } = await engineErrors(listing.catch(afterWriting))
        return { all: permitsAt(path, names), ...proven(added.proof) }
      }
      await makeParent(`/${partOf(name)}`)
      await makeParent(path)
    }
  }

  async end(permits: readonly StoredPlace[]): Promise<boolean> {
    const { session } = this.#setting
    const steps = permits.map(({ path }) => ({ op: 'delete', path }) as const)
    return (await unless('NoNode', session.multi(steps))) !== undefined
  }
}

/** The path of a new permit, without its number. */
export function newPermit(name: string, id: string): string {
  return newPlace(leasesOf(name), { name, kind: 'permit', id: uuidOf(id), owner: id })
}

function leasesOf(name: string): string {
  return `/${partOf(name)}/leases`
}

function permitsAt(path: string, names: readonly string[]): readonly StoredPlace[] {
  return names.flatMap((name) => {
    const place = placeAt(`${path}/${name}`)
    return place === undefined ? [] : [{ ...place, id: place.id.replaceAll('-', '') }]
  })
}

function uuidOf(id: string): string {
  return id.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}
