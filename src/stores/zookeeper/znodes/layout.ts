/** The names and data of queue nodes. Holdfast writes those of Apache Curator's recipes, and also reads other clients'. */
import { firstOf, type PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { NodeSpec, QueueSnapshot, QueueNode } from '../sequential/adapter.js'
import type { Children } from '../clients/session.js'

/** What stands before the number, by which Curator's programs know each other's places. */
const MARKERS: Readonly<Record<PlaceKind, string>> = {
  lock: 'lock-',
  read: '__READ__',
  write: '__WRIT__',
  permit: 'lease-',
  reservation: 'reserved-lock-',
}
const KIND_BY_MARKER: Readonly<Record<string, PlaceKind>> = {
  'lock-': 'lock',
  __READ__: 'read',
  __WRIT__: 'write',
  'lease-': 'permit',
}
/** The other objects, by the names of their child nodes. */
const OBJECT_BY_CHILD: ReadonlyMap<string, string> = new Map([
  ['latch', 'a latch'],
  ['permits', 'a semaphore'],
  ['leases', 'a semaphore'],
  ['locks', 'a semaphore'],
])
const CURATOR_NODE =
  /^(?:_c_([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})-)?(lock-|__READ__|__WRIT__|lease-)(-?\d{9,10})$/
/**
 * The lock nodes of go-zookeeper (`_c_<hex>-lock-`) and kazoo (`<hex>__lock__`, `<hex>__rlock__`). kazoo's readers count as
 * exclusive, since its locks do not recognise Curator's read and write nodes.
 */
const OTHER_CLIENT_NODE = /(?:-lock-|__r?lock__)(-?\d{9,10})$/
const OWNER_PREFIX = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}:\d+(?= |$)/

/** The path of a new place, without its number. The UUID finds it again when the answer was lost. */
export function nodePathPrefix(parentPath: string, { id, kind }: NodeSpec): string {
  return `${parentPath}/_c_${id}-${MARKERS[kind]}`
}

/** The path of a place that has the number of another one. */
export function pathBeside({ path, number }: QueueNode, spec: NodeSpec): string {
  const parentPath = path.slice(0, path.lastIndexOf('/'))
  // The number is formatted as the server does it.
  const digits = `${number < 0 ? '-' : ''}${String(Math.abs(number)).padStart(number < 0 ? 9 : 10, '0')}`
  return nodePathPrefix(parentPath, spec) + digits
}

/** The place at a path; undefined: it is none. */
export function parseQueueNode(path: string): QueueNode | undefined {
  const name = path.slice(path.lastIndexOf('/') + 1)
  const [, uuid, marker = '', digits] = CURATOR_NODE.exec(name) ?? []
  const kind = KIND_BY_MARKER[marker]
  if (kind !== undefined) return { id: uuid ?? name, kind, number: Number(digits), path }
  const number = OTHER_CLIENT_NODE.exec(name)?.[1]
  return number === undefined ? undefined : { id: name, kind: 'lock', number: Number(number), path }
}

/** Says what the children of a name's node are. A child that is not a queue node comes first, since it blocks every lock. */
export function describeChildren(names: readonly string[]): string {
  const other = names.find((name) => parseQueueNode(name) === undefined)
  if (other !== undefined) return `${OBJECT_BY_CHILD.get(other) ?? 'unrelated data'} (child node '${other}')`
  const first = firstOf(names.flatMap((name) => parseQueueNode(name) ?? []))
  if (first === undefined) return 'nodes that have been deleted since'
  return `${first.kind === 'lock' ? 'a lock' : 'a read/write lock'} (child node '${first.path}')`
}

/** All that is in a line. The number of the last write to the node itself is the highest token. */
export function parseQueue(path: string, { names, stat }: Children): QueueSnapshot {
  const nodes = names.flatMap((name) => parseQueueNode(`${path}/${name}`) ?? [])
  return {
    nodes,
    hasUnrelatedData: nodes.length < names.length,
    token: stat.version === 0 ? 0 : stat.mzxid,
  }
}

/** What a place says of its owner: for other processes, and for operators. `process`: where that is. */
export function encodeOwner(owner: string, processLabel: string): Buffer {
  return Buffer.from(processLabel === '' ? owner : `${owner} ${processLabel}`)
}

/** Whose a place is. Other programs write what they like: then its own name has to do. */
export function decodeOwner(data: Buffer, { path }: QueueNode): string {
  return OWNER_PREFIX.exec(data.toString())?.[0] ?? path.slice(path.lastIndexOf('/') + 1)
}

/** They stay as they are, so that other programs find them by the names that they know. */
const SAFE_CHARACTER = /^[A-Za-z0-9\-_.:@+=,]$/
const PERCENT_ESCAPE = /%([\dA-F]{2})/g

/** One name, one part: a slash inside must not put places of one lock among those of another. */
export function encodeName(name: string): string {
  // As parts of a path, these two mean something else.
  if (name === '.' || name === '..') return name.replaceAll('.', '%2E')
  let znodeName = ''
  for (const character of name)
    znodeName += SAFE_CHARACTER.test(character) ? character : percentEncode(character)
  return znodeName
}

/** The name again; undefined: it was made by somebody else. */
export function decodeName(znodeName: string): string | undefined {
  try {
    const bytes = Buffer.from(
      znodeName.replace(PERCENT_ESCAPE, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))),
      'latin1',
    )
    const name = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    return encodeName(name) === znodeName ? name : undefined
  } catch {
    return undefined
  }
}

function percentEncode(character: string): string {
  return [...Buffer.from(character)]
    .map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`)
    .join('')
}
