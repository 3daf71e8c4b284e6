/**
 * The names and data of znodes. Holdfast writes the format of Apache Curator's recipes, and also reads that
 * of other clients.
 */
import { firstEntry, type QueueEntryKind } from '../../../engine/model/sequence-queue.js'
import type { NodeSpec, QueueSnapshot, QueueNode } from '../sequential/adapter.js'
import type { Children } from '../clients/session.js'

/** The text before the sequence number, by which Curator recognises the kind of a node. */
const MARKERS: Readonly<Record<QueueEntryKind, string>> = {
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
/** The child znodes that identify an object other than a lock. */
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

/**
 * Returns the path of a new queue node without its sequence number. As in Curator's protected mode, the UUID
 * identifies the node if the reply to the create is lost.
 */
export function nodePathPrefix(parentPath: string, { id, kind }: NodeSpec): string {
  return `${parentPath}/_c_${id}-${MARKERS[kind]}`
}

/** Returns the path for a new node that shares the sequence number of an existing one. */
export function pathBeside({ path, sequence }: QueueNode, spec: NodeSpec): string {
  const parentPath = path.slice(0, path.lastIndexOf('/'))
  // Pad the number as the server does (`%010d`).
  const digits = `${sequence < 0 ? '-' : ''}${String(Math.abs(sequence)).padStart(sequence < 0 ? 9 : 10, '0')}`
  return nodePathPrefix(parentPath, spec) + digits
}

/** Parses the last segment of a path. Returns undefined if it is not the name of a queue node. */
export function parseQueueNode(path: string): QueueNode | undefined {
  const name = path.slice(path.lastIndexOf('/') + 1)
  const [, uuid, marker = '', digits] = CURATOR_NODE.exec(name) ?? []
  const kind = KIND_BY_MARKER[marker]
  if (kind !== undefined) return { id: uuid ?? name, kind, sequence: Number(digits), path }
  const sequenceDigits = OTHER_CLIENT_NODE.exec(name)?.[1]
  return sequenceDigits === undefined
    ? undefined
    : { id: name, kind: 'lock', sequence: Number(sequenceDigits), path }
}

/**
 * Describes the children of a lock's znode for an error message. A child that is not a queue node takes
 * priority, since it blocks every lock.
 */
export function describeChildren(names: readonly string[]): string {
  const unrelatedChild = names.find((name) => parseQueueNode(name) === undefined)
  if (unrelatedChild !== undefined)
    return `${OBJECT_BY_CHILD.get(unrelatedChild) ?? 'unrelated data'} (child node '${unrelatedChild}')`
  const firstNode = firstEntry(names.flatMap((name) => parseQueueNode(name) ?? []))
  if (firstNode === undefined) return 'nodes that have been deleted since'
  return `${firstNode.kind === 'lock' ? 'a lock' : 'a read/write lock'} (child node '${firstNode.path}')`
}

/**
 * Parses the children of a lock's znode. The zxid of the last write to that znode is the highest fencing
 * token.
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
 * Reads the owner id from a queue node's data. Other clients store arbitrary data, so their owner is the
 * node's name.
 */
export function decodeOwner(data: Buffer, { path }: QueueNode): string {
  return OWNER_PREFIX.exec(data.toString())?.[0] ?? path.slice(path.lastIndexOf('/') + 1)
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
