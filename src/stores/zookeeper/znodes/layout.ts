/**
 * The names and data of znodes. Holdfast writes the format of Apache Curator's recipes, and also reads that
 * of other clients.
 */
import { firstEntry, type QueueEntryKind } from '../../../engine/model/sequence-queue.ts'
import type { Children } from '../clients/session.ts'
import type { NodeSpec, QueueSnapshot, QueueNode } from './types.ts'

/** The text before the sequence number, by which Curator recognises the kind of a node. */
const NODE_NAME_MARKER_BY_KIND: Readonly<Record<QueueEntryKind, string>> = {
  lock: 'lock-',
  read: '__READ__',
  write: '__WRIT__',
  permit: 'lease-',
  reservation: 'reserved-lock-',
}
const KIND_BY_MARKER: Readonly<Record<string, QueueEntryKind>> = {
  'lock-': 'lock',
  __READ__: 'read',
  __WRIT__: 'write',
  'lease-': 'permit',
}
/** Maps the name of a child znode to the kind of synchronizer that creates it, for use in error messages. */
const DESCRIPTION_BY_CHILD_NAME: ReadonlyMap<string, string> = new Map([
  ['latch', 'a latch'],
  ['permits', 'a semaphore'],
  ['leases', 'a semaphore'],
  ['locks', 'a semaphore'],
])
const CURATOR_NODE_PATTERN =
  /^(?:_c_([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})-)?(lock-|__READ__|__WRIT__|lease-)(-?\d{9,10})$/
/**
 * Matches the lock nodes of the client libraries go-zookeeper (`_c_<hex>-lock-`) and kazoo (`<hex>__lock__`,
 * `<hex>__rlock__`). A kazoo read lock is treated as an exclusive lock, because kazoo does not recognise
 * Curator's read and write nodes.
 */
const OTHER_CLIENT_NODE_PATTERN = /(?:-lock-|__r?lock__)(-?\d{9,10})$/
const OWNER_ID_PATTERN = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}:\d+(?= |$)/

/**
 * Returns the path of a new queue node without its sequence number. As in Curator's protected mode, the UUID
 * identifies the node if the reply to the create is lost.
 */
export function nodePathPrefix(parentPath: string, { id, kind }: NodeSpec): string {
  return `${parentPath}/_c_${id}-${NODE_NAME_MARKER_BY_KIND[kind]}`
}

/** Returns the path for a new node that shares the sequence number of an existing one. */
export function pathWithSameSequence({ path, sequence }: QueueNode, spec: NodeSpec): string {
  const parentPath = path.slice(0, path.lastIndexOf('/'))
  // Pad the number as the server does (`%010d`).
  const paddedSequence = `${sequence < 0 ? '-' : ''}${String(Math.abs(sequence)).padStart(sequence < 0 ? 9 : 10, '0')}`
  return nodePathPrefix(parentPath, spec) + paddedSequence
}

/** Parses the last segment of a path. Returns undefined if it is not the name of a queue node. */
export function parseQueueNode(path: string): QueueNode | undefined {
  const name = path.slice(path.lastIndexOf('/') + 1)
  const [, uuid, marker = '', digits] = CURATOR_NODE_PATTERN.exec(name) ?? []
  const kind = KIND_BY_MARKER[marker]
  if (kind !== undefined) return { id: uuid ?? name, kind, sequence: Number(digits), path }
  const sequenceDigits = OTHER_CLIENT_NODE_PATTERN.exec(name)?.[1]
  return sequenceDigits === undefined
    ? undefined
    : { id: name, kind: 'lock', sequence: Number(sequenceDigits), path }
}

/**
 * Describes the children of a lock's znode for an error message. If any child is not a queue node, that child
 * is reported, because it prevents every type of lock from using the znode.
 */
export function describeChildren(names: readonly string[]): string {
  const unrelatedChild = names.find((name) => parseQueueNode(name) === undefined)
  if (unrelatedChild !== undefined)
    return `${DESCRIPTION_BY_CHILD_NAME.get(unrelatedChild) ?? 'unrelated data'} (child node '${unrelatedChild}')`
  const firstNode = firstEntry(names.flatMap((name) => parseQueueNode(name) ?? []))
  if (firstNode === undefined)
    return 'no child nodes now; the conflicting nodes were deleted after the attempt'
  return `${firstNode.kind === 'lock' ? 'a lock' : 'a read/write lock'} (child node '${firstNode.path}')`
}

/**
 * Converts the children of a lock's znode to a snapshot of its queue. The snapshot includes the highest
 * fencing token issued so far, which is the transaction id (zxid) of the last write to the lock's znode.
 */
export function parseQueue(path: string, { names, stat }: Children): QueueSnapshot {
  const nodes = names.flatMap((name) => parseQueueNode(`${path}/${name}`) ?? [])
  return {
    nodes,
    hasUnrelatedData: nodes.length < names.length,
    token: stat.version === 0 ? 0 : stat.mzxid,
  }
}

/** Builds a queue node's data: the owner id for other processes, then the host and pid for operators. */
export function encodeOwner(owner: string, processLabel: string): Buffer {
  return Buffer.from(processLabel === '' ? owner : `${owner} ${processLabel}`)
}

/**
 * Reads the owner id from a queue node's data. If another client library created the node, the data has no
 * owner id, and the node's name is returned instead.
 */
export function decodeOwner(data: Buffer, { path }: QueueNode): string {
  return OWNER_ID_PATTERN.exec(data.toString())?.[0] ?? path.slice(path.lastIndexOf('/') + 1)
}

/** These characters are not encoded, so that other clients find a lock under its plain name. */
const SAFE_CHARACTER = /^[A-Za-z0-9\-_.:@+=,]$/
const PERCENT_ESCAPE = /%([\dA-F]{2})/g

/**
 * Encodes a lock name as one path segment. A slash is encoded too, or one lock's nodes could end up below
 * another's.
 */
export function encodeName(name: string): string {
  // ZooKeeper rejects these as relative path segments.
  if (name === '.' || name === '..') return name.replaceAll('.', '%2E')
  let znodeName = ''
  for (const character of name)
    znodeName += SAFE_CHARACTER.test(character) ? character : percentEncode(character)
  return znodeName
}

/** Reverses {@link encodeName}. Returns undefined for a znode name that Holdfast would not have produced. */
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
