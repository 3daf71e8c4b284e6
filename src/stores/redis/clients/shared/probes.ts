import { withTimeout } from '../../../../util/timeouts.js'
import { replyCode } from '../errors.js'
import { PortError, type RawReply, type ServerLink } from '../adapter.js'

/** How long each step of a trial may take. */
const TRIAL_MS = 3_000
/** A separate connection inherits the client's timeouts, which may be shorter than a trial. */
const TIMED_OUT = /timed? ?out/i

/** What {@link Probes} needs of an adapter. */
export interface ProbeSource {
  /** The client's handshake has only commands that every proxy accepts, so it proves nothing about others. */
  readonly minimalHandshake: boolean
  /** Opens a separate connection with the client's settings. */
  openLink(): ServerLink
}

/** The error for a command that the server or proxy answers by closing the connection. */
export class HangUpError extends PortError {
  constructor(command: string) {
    super(
      `The server closes the connection when it receives ${command}, as a proxy without that command does`,
      {
        kind: 'refused',
        outcome: 'not-applied',
      },
    )
  }
}

/** `dropped`: the client's connection broke while the command was in flight, perhaps by coincidence. */
type Verdict = 'answered' | 'dropped' | 'hangs-up'

/**
 * Keeps commands such as INFO from breaking the application's connection. twemproxy answers a command that it does
 * not support by closing the connection, which also fails or repeats the application's own commands. Where that is
 * possible, a command is first tried on a separate connection, and never sent again if it closes two in a row.
 */
export class Probes {
  readonly #source: ProbeSource
  readonly #verdicts = new Map<string, Verdict>()
  /** The client's connection that the `answered` verdicts are for. The next one may lead to a proxy. */
  #epoch: number | undefined
  readonly #trials = new Map<string, Promise<void>>()

  constructor(source: ProbeSource) {
    this.#source = source
  }

  /**
   * Calls `send` unless the command is known to close the connection. If `unproven` is true, `send` must not let the
   * client repeat the command after a reconnect. `epoch` is the port's. Rejects with {@link PortError} only.
   */
  ask(
    command: readonly string[],
    epoch: number,
    send: (unproven: boolean) => Promise<RawReply>,
  ): Promise<RawReply> {
    if (epoch !== this.#epoch) this.#forgetAnswers(epoch)
    const [name = ''] = command
    const verdict = this.#verdicts.get(name)
    if (verdict === 'answered') return send(false)
    const needsTrial = verdict === 'dropped' || (verdict === undefined && this.#source.minimalHandshake)
    const sendFirst = (): Promise<RawReply> => this.#sendFirst(name, send)
    return needsTrial ? this.#trial(name, command).then(sendFirst) : sendFirst()
  }

  #forgetAnswers(epoch: number): void {
    this.#epoch = epoch
    for (const [name, verdict] of this.#verdicts) if (verdict === 'answered') this.#verdicts.delete(name)
  }

  async #sendFirst(name: string, send: (unproven: boolean) => Promise<RawReply>): Promise<RawReply> {
    if (this.#verdicts.get(name) === 'hangs-up') throw new HangUpError(name)
    try {
      const reply = await send(true)
      this.#verdicts.set(name, 'answered')
      return reply
    } catch (error) {
      const dropped = error instanceof PortError && error.kind === 'connection' && error.outcome === 'unknown'
      if (dropped && !this.#verdicts.has(name)) this.#verdicts.set(name, 'dropped')
      throw error
    }
  }

  /** Concurrent callers share one trial. */
  #trial(name: string, command: readonly string[]): Promise<void> {
    const trial =
      this.#trials.get(name) ??
      this.#try(command)
        .then((verdict) => {
          if (verdict !== undefined) this.#verdicts.set(name, verdict)
        })
        .finally(() => this.#trials.delete(name))
    this.#trials.set(name, trial)
    return trial
  }

  /** Undefined: the server was unreachable or silent, which says nothing about the command. */
  async #try(command: readonly string[]): Promise<Verdict | undefined> {
    const verdict = await this.#onNewLink(command)
    if (verdict !== 'hangs-up') return verdict
    // A crash or a failover closes connections too, and a wrong verdict on INFO would stop grants from waiting for
    // replicas. So the server must answer PING and then hang up again.
    return (await this.#onNewLink(['PING'])) === 'answered' ? this.#onNewLink(command) : undefined
  }

  async #onNewLink(command: readonly string[]): Promise<Verdict | undefined> {
    let link: ServerLink | undefined
    try {
      link = this.#source.openLink()
      await withTimeout(TRIAL_MS, link.ready, false)
      return await withTimeout(TRIAL_MS, link.command(command).then(answered, verdictOf), false)
    } catch {
      return undefined
    } finally {
      link?.close()
    }
  }
}

const answered = (): Verdict => 'answered'

function verdictOf(error: unknown): Verdict | undefined {
  if (replyCode(error) !== undefined) return 'answered'
  return TIMED_OUT.test(String(error)) ? undefined : 'hangs-up'
}

const byClient = new WeakMap<object, Probes>()

/** Returns the one instance for a client, which all `Holdfast` instances on that client share. */
export function probesOf(client: object, source: ProbeSource): Probes {
  const probes = byClient.get(client) ?? new Probes(source)
  byClient.set(client, probes)
  return probes
}
