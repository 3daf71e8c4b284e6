import type { AnyExamination } from '../../../engine/facts.js'
import type { Place, PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { ReservationSet } from '../../../engine/operations.js'
import type { CounterStore } from './counter-data.js'

/** Opens sessions with a store that keeps places in order, and ends them with the session of their owner. */
export interface StoreAdapter {
  /** For messages, e.g. `zookeeper`. */
  readonly name: string
  /** Where its servers are, as a user would write it. */
  readonly address: string
  /**
   * Looks for a server until one gives a session; `keepAlive` false lets the process exit meanwhile. Rejects with `EngineError`; of the
   * kind `refused`, if another try is of no use.
   */
  open(keepAlive: boolean): Promise<SessionAdapter>
  /** Finds out what there is to know of its servers. `limitMs`: for each question. Never rejects. */
  collectFacts(timeoutMs: number): Promise<AnyExamination>
}

/** A place, and how its store finds it. */
export interface QueueNode extends Place {
  readonly path: string
}

/** All that is under one name. */
export interface QueueSnapshot {
  readonly nodes: readonly QueueNode[]
  /** The name also holds data that is not a place. */
  readonly hasUnrelatedData: boolean
  /** The highest token that was given; 0: none, as far as the store remembers. */
  readonly token: number
}

/** Who wants a place. */
export interface NodeSpec {
  readonly name: string
  readonly kind: PlaceKind
  /** The id of the new place, a fresh UUID. */
  readonly id: string
  readonly owner: string
}

/**
 * A committed write has shown that the session lives. Until `provenAtMs` + {@link SessionAdapter.validityMs}, less what clocks may
 * drift, nobody else can get what its places hold.
 */
export interface Confirmation {
  /** Monotonic milliseconds: when the write was sent, or earlier if it proves less than usual. */
  readonly confirmedAtMs: number
}

/** What is wanted with a confirmation. */
export interface ConfirmOptions {
  /** Who has the place from now on. @defaultValue the same owner */
  readonly owner?: string | undefined
  /** A token higher than all before it. */
  readonly issueToken: boolean
}

/** Room for one place within the limit of a session. */
export interface PathAllocation {
  /** Returns the room, once the place is known not to exist. Idempotent. */
  free(): void
}

/** Permits that are out: places of which many are held at once. */
export interface PermitStore {
  /**
   * Lists the permits of a name, including all that anybody wrote before this call. `onChange` is called once when one
   * comes or goes.
   */
  list(name: string, onChange?: () => void): Promise<readonly QueueNode[]>
  /** Adds permits with these ids, all or none, and gives all that are out then. They can be found by their ids. */
  create(name: string, ids: readonly string[]): Promise<Confirmation & { readonly all: readonly QueueNode[] }>
  /** Ends permits, all or none. False: one of them had ended. */
  deleteAll(permits: readonly QueueNode[]): Promise<boolean>
}

/** What a waiter reserves. See `ReservationSet`. */
export type ReservationData = Pick<ReservationSet, 'id' | 'waitedMs' | 'permits' | 'ttlMs'>

/** A reservation as it was read. */
export interface StoredReservation extends ReservationData {
  readonly node: QueueNode
  /** Changes with each update. */
  readonly version: number
}

/** The queue of a semaphore, in order. */
export interface PermitQueue {
  readonly reservations: readonly QueueNode[]
  /** The waiters of other programs. The first of them also has a place among the permits while it waits. */
  readonly otherWaiters: readonly QueueNode[]
}

/** Reservations, as places in the queue of a semaphore. One for no permits does not block that queue. */
export interface ReservationStore {
  /** With `fresh`, the list includes all earlier writes. `onChange` is called once when a place comes or goes. */
  list(
    name: string,
    options?: { readonly fresh?: boolean; readonly onChange?: (() => void) | undefined },
  ): Promise<PermitQueue>
  /** Returns undefined if the place has ended. */
  read(node: QueueNode): Promise<StoredReservation | undefined>
  /** Takes a place at the end of the queue. If the outcome is unknown, it can be found by the entrant's id. */
  create(spec: NodeSpec, data: ReservationData): Promise<QueueNode>
  /** Returns false if the place has ended, or if these terms need a new one. */
  update(node: QueueNode, data: ReservationData): Promise<boolean>
  /** Deletes a reservation unless it has been updated since it was read. */
  deleteIfUnchanged(reservation: StoredReservation): Promise<void>
}

/** What becomes of a session. */
export interface SessionAdapterListener {
  onDown(): void
  /** Watches go on, but something may have been missed. */
  onUp(): void
  /** The session has ended, and all its places with it. */
  onEnded(): void
}

/**
 * One session with a store. All methods that give a promise reject with `EngineError` only. They send in the turn in which they are
 * called, and what is asked later is done later.
 */
export interface SessionAdapter {
  readonly state: 'up' | 'down' | 'ended'
  /** How long a proof lasts. */
  readonly validityMs: number
  /** What went wrong last on the way to a server; undefined since all went well. */
  readonly lastError: Error | undefined
  listen(listener: SessionAdapterListener): () => void

  /** Reserves room for a place before it is created. @throws EngineError if the session has reached its limit */
  allocate(spec: NodeSpec): PathAllocation
  /**
   * Takes a place at the end of the line, and lists the places before it. If the outcome is unknown, the place can be
   * found by its id.
   */
  enqueue(spec: NodeSpec): Promise<Confirmation & { readonly place: QueueNode; readonly line: QueueSnapshot }>
  /** Takes a place beside another one, with its number; undefined: that one has ended. It can be found by its id, too. */
  createBeside(
    spec: NodeSpec,
    node: QueueNode,
  ): Promise<(Confirmation & { readonly place: QueueNode }) | undefined>
  /** Lists the places of a name. With `fresh`, the list includes all that anybody wrote before this call. */
  listQueue(name: string, fresh?: boolean): Promise<QueueSnapshot>
  /** Calls back once when the place ends or changes. Gives its owner, and how to stop; undefined: it has ended, and nobody is called. */
  watch(
    node: QueueNode,
    onChange: () => void,
  ): Promise<{ readonly owner: string; readonly stop: () => void } | undefined>
  /** Who has a place; undefined: it has ended. */
  readOwner(node: QueueNode): Promise<string | undefined>
  /** When a place was created, in milliseconds of the store's clock; undefined if it has ended. */
  readCreationTime(node: QueueNode): Promise<number | undefined>
  /** Makes sure by a write that a place is there; undefined: it is not. `token`: 0, unless one was wanted. */
  confirmNode(
    node: QueueNode,
    options: ConfirmOptions,
  ): Promise<(Confirmation & { readonly token: number }) | undefined>
  /** Makes sure by a write that these places exist, and names those that are gone. */
  confirmNodes(
    nodes: readonly QueueNode[],
  ): Promise<Confirmation & { readonly missing: ReadonlySet<QueueNode> }>
  /** Ends a place. False: it had ended. */
  deleteNode(node: QueueNode): Promise<boolean>
  /** Restarts the sequence numbers of a name at 0, unless it still has places. */
  resetSequence(name: string): Promise<void>
  /** Says where a name is stored and what it holds, for the message of a `WrongTypeError`. */
  describe(name: string): Promise<string>
  /** Stores the state that is not a place in a line. */
  readonly counters: CounterStore
  readonly permits: PermitStore
  readonly reservations: ReservationStore
  /** The number of a write that is made now. */
  nextZxid(): Promise<number>
  /** All names under which there is anything. */
  listNames(): Promise<readonly string[]>
  /** Lets others read a text for as long as the session lives. */
  publishPresence(client: string, record: string): Promise<void>
  /** The text of a process; undefined: it tells none. */
  readPresence(client: string): Promise<string | undefined>
  /** Lists the processes that have stored a text with `tell`. */
  listClients(): Promise<readonly string[]>
  /** Takes the text back. */
  deletePresence(client: string): Promise<void>
  /** Gives an id of the store's data, which is equal for all sessions that see the same data. */
  readDataId(): Promise<string>
  /** Ends the session, and so all its places. Never rejects. */
  close(): Promise<void>
}
