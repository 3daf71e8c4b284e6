/** The names and data of queue nodes. Holdfast writes those of Apache Curator's recipes, and also reads other clients'. */
import { firstOf, type PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { Entrant, Line, StoredPlace } from '../sequential/adapter.js'
import type { Children } from '../clients/session.js'

/** What stands before the number, by which Curator's programs know each other's places. */
const MARKS: Readonly<Record<PlaceKind, string>> = {
  lock: 'lock-',
  read: '__READ__',
  write: '__WRIT__',
  permit: 'lease-',
  reservation: 'reserved-lock-',
}
const KINDS: Readonly<Record<string, PlaceKind>> = {
  'lock-': 'lock',
  __READ__: 'read',
  __WRIT__: 'write',
  'lease-': 'permit',
}
/** The other objects, by the names of their child nodes. */
const OBJECTS: ReadonlyMap<string, string> = new Map([
  ['latch', 'a latch'],
  ['permits', 'a semaphore'],
  ['leases', 'a semaphore'],
  ['locks', 'a semaphore'],
])
const PLACE =
  /^(?:_c_([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})-)?(lock-|__READ__|__WRIT__|lease-)(-?\d{9,10})$/
/**
 * The lock nodes of go-zookeeper (`_c_<hex>-lock-`) and kazoo (`<hex>__lock__`, `<hex>__rlock__`). kazoo's readers count as
 * exclusive, since its locks do not recognise Curator's read and write nodes.
 */
const OTHER_LOCK = /(?:-lock-|__r?lock__)(-?\d{9,10})$/
const OWNER = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}:\d+(?= |$)/

/** The path of a new place, without its number. The UUID finds it again when the answer was lost. */
export function newPlace(line: string, { id, kind }: Entrant): string {
  return `${line}/_c_${id}-${MARKS[kind]}`
}

/** The path of a place that has the number of another one. */
export function placeBeside({ path, number }: StoredPlace, entrant: Entrant): string {
  const line = path.slice(0, path.lastIndexOf('/'))
  // The number is formatted as the server does it.
  const digits = `${number < 0 ? '-' : ''}${String(Math.abs(number)).padStart(number < 0 ? 9 : 10, '0')}`
  return newPlace(line, entrant) + digits
}

/** The place at a path; undefined: it is none. */
export function placeAt(path: string): StoredPlace | undefined {
  const name = path.slice(path.lastIndexOf('/') + 1)
  const [, uuid, mark = '', digits] = PLACE.exec(name) ?? []
  const kind = KINDS[mark]
  if (kind !== undefined) return { id: uuid ?? name, kind, number: Number(digits), path }
  const number = OTHER_LOCK.exec(name)?.[1]
  return number === undefined ? undefined : { id: name, kind: 'lock', number: Number(number), path }
}

/** Says what the children of a name's node are. A child that is not a queue node comes first, since it blocks every lock. */
export function describeChildren(names: readonly string[]): string {
  const other = names.find((name) => placeAt(name) === undefined)
  if (other !== undefined) return `${OBJECTS.get(other) ?? 'unrelated data'} (child node '${other}')`
  const first = firstOf(names.flatMap((name) => placeAt(name) ?? []))
  if (first === undefined) return 'nodes that have been deleted since'
  return `${first.kind === 'lock' ? 'a lock' : 'a read/write lock'} (child node '${first.path}')`
}

/** All that is in a line. The number of the last write to the node itself is the highest token. */
export function lineAt(path: string, { names, stat }: Children): Line {
  const places = names.flatMap((name) => placeAt(`${path}/${name}`) ?? [])
  return { places, strange: places.length < names.length, token: stat.version === 0 ? 0 : stat.mzxid }
}

/** What a place says of its owner: for other processes, and for operators. `process`: where that is. */
export function dataOf(owner: string, process: string): Buffer {
  return Buffer.from(process === '' ? owner : `${owner} ${process}`)
}

/** Whose a place is. Other programs write what they like: then its own name has to do. */
export function ownerIn(data: Buffer, { path }: StoredPlace): string {
  return OWNER.exec(data.toString())?.[0] ?? path.slice(path.lastIndexOf('/') + 1)
}

/** They stay as they are, so that other programs find them by the names that they know. */
const SAFE = /^[A-Za-z0-9\-_.:@+=,]$/
const ENCODED = /%([\dA-F]{2})/g

/** One name, one part: a slash inside must not put places of one lock among those of another. */
export function partOf(name: string): string {
  // As parts of a path, these two mean something else.
  if (name === '.' || name === '..') return name.replaceAll('.', '%2E')
  let part = ''
  for (const letter of name) part += SAFE.test(letter) ? letter : encoded(letter)
  return part
}

/** The name again; undefined: it was made by somebody else. */
export function nameIn(part: string): string | undefined {
  try {
    const bytes = Buffer.from(
      part.replace(ENCODED, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))),
      'latin1',
    )
    const name = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    return partOf(name) === part ? name : undefined
  } catch {
    return undefined
  }
}

function encoded(letter: string): string {
  return [...Buffer.from(letter)]
    .map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`)
    .join('')
}
