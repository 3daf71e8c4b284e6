import {
  context,
  SpanStatusCode,
  type Attributes,
  type Context,
  type Span,
  type Tracer,
} from '@opentelemetry/api'
import type {
  AcquireGrantedEvent,
  AcquireStartEvent,
  LostEvent,
  ReleaseEvent,
  WaitedEvent,
} from '../diagnostics.js'
import { errorAttributes, type AttributesOf } from './attributes.js'
import type { Listeners, Observer } from './channels.js'
import { endOfHold, Holders } from './holders.js'

interface Acquiring {
  readonly span: Span
  /** The caller's context. */
  readonly around: Context
}

/**
 * Creates a span per call and one per hold. Both are children of the caller's span, since holding follows
 * acquiring; the hold span links to the acquire span.
 */
export class LockSpans implements Observer {
  readonly listeners: Listeners = {
    'holdfast:acquire:start': (event) => {
      this.#start(event)
    },
    'holdfast:acquire:wait': ({ call, holder }) => {
      const attributes = holder === undefined ? {} : { 'holdfast.holder': holder }
      this.#calls.get(call)?.span.addEvent('wait', attributes)
    },
    'holdfast:wakeup': ({ call, cause }) => {
      if (call !== undefined) this.#calls.get(call)?.span.addEvent('wakeup', { 'holdfast.cause': cause })
    },
    'holdfast:acquire:granted': (event) => {
      this.#granted(event)
    },
    'holdfast:acquire:timeout': (event) => {
      this.#ended(event, { 'holdfast.outcome': 'timeout' })
    },
    'holdfast:acquire:aborted': (event) => {
      this.#ended(event, { 'holdfast.outcome': 'aborted' })
    },
    'holdfast:acquire:failed': (event) => {
      this.#calls.get(event.call)?.span.setStatus({ code: SpanStatusCode.ERROR })
      this.#ended(event, { 'holdfast.outcome': 'failed', ...errorAttributes(event.error) })
    },
    'holdfast:lost': (event) => {
      over(event, this.#holds.lose(event))
    },
    'holdfast:release': (event) => {
      over(event, this.#holds.leave(event))
    },
  }
  readonly #tracer: Tracer
  readonly #attributes: AttributesOf
  readonly #calls = new Map<object, Acquiring>()
  readonly #holds = new Holders<Span>()

  constructor(tracer: Tracer, attributes: AttributesOf) {
    this.#tracer = tracer
    this.#attributes = attributes
  }

  end(): void {
    for (const { span } of this.#calls.values()) span.end()
    for (const span of this.#holds.clear()) span.end()
    this.#calls.clear()
  }

  #start(event: AcquireStartEvent): void {
    const around = context.active()
    const span = this.#tracer.startSpan('holdfast.acquire', { attributes: this.#attributes(event) }, around)
    // Unsampled calls need no further tracking.
    if (span.isRecording()) this.#calls.set(event.call, { span, around })
  }

  #granted(event: AcquireGrantedEvent): void {
    const token = event.token === undefined ? {} : { 'holdfast.token': event.token }
    const acquiring = this.#ended(event, { 'holdfast.outcome': 'granted', ...token })
    if (acquiring === undefined) return
    const attributes = { ...this.#attributes(event), ...token }
    const links = [{ context: acquiring.span.spanContext() }]
    this.#holds.enter(event, () =>
      this.#tracer.startSpan('holdfast.hold', { attributes, links }, acquiring.around),
    )
  }

  #ended({ call }: WaitedEvent, outcome: Attributes): Acquiring | undefined {
    const acquiring = this.#calls.get(call)
    this.#calls.delete(call)
    acquiring?.span.setAttributes(outcome)
    acquiring?.span.end()
    return acquiring
  }
}

function over(event: LostEvent | ReleaseEvent, span: Span | undefined): void {
  if (span === undefined) return
  const { outcome, reason } = endOfHold(event)
  span.setAttribute('holdfast.outcome', outcome)
  if (reason !== undefined)
    span.setAttribute('holdfast.reason', reason).setStatus({ code: SpanStatusCode.ERROR })
  span.end()
}
