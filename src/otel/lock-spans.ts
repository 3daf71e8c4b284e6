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
} from '../diagnostics.ts'
import { errorAttributes, type AttributesOf } from './attributes.ts'
import type { Listeners, EventObserver } from './channels.ts'
import { endOfHold, Holders } from './holders.ts'

interface AcquireSpan {
  readonly span: Span
  /** The context that was active when the acquire call started. */
  readonly parentContext: Context
}

/**
 * Creates two kinds of span: one for each acquire call, and one for the time that the lock is then held. Both
 * are children of the caller's span. The hold span cannot be a child of the acquire span, which ends when the
 * hold starts, so it has a link to the acquire span instead.
 */
export class LockSpans implements EventObserver {
  readonly listeners: Listeners = {
    'holdfast:acquire:start': (event) => {
      this.#onStart(event)
    },
    'holdfast:acquire:wait': ({ call, holder }) => {
      const attributes = holder === undefined ? {} : { 'holdfast.holder': holder }
      this.#spansByCall.get(call)?.span.addEvent('wait', attributes)
    },
    'holdfast:wakeup': ({ call, cause }) => {
      if (call !== undefined)
        this.#spansByCall.get(call)?.span.addEvent('wakeup', { 'holdfast.cause': cause })
    },
    'holdfast:acquire:granted': (event) => {
      this.#onGranted(event)
    },
    'holdfast:acquire:timeout': (event) => {
      this.#endAcquire(event, { 'holdfast.outcome': 'timeout' })
    },
    'holdfast:acquire:aborted': (event) => {
      this.#endAcquire(event, { 'holdfast.outcome': 'aborted' })
    },
    'holdfast:acquire:failed': (event) => {
      this.#spansByCall.get(event.call)?.span.setStatus({ code: SpanStatusCode.ERROR })
      this.#endAcquire(event, { 'holdfast.outcome': 'failed', ...errorAttributes(event.error) })
    },
    'holdfast:lost': (event) => {
      endHoldSpan(event, this.#holdSpans.lose(event))
    },
    'holdfast:release': (event) => {
      endHoldSpan(event, this.#holdSpans.leave(event))
    },
  }
  readonly #tracer: Tracer
  readonly #attributesOf: AttributesOf
  readonly #spansByCall = new Map<object, AcquireSpan>()
  readonly #holdSpans = new Holders<Span>()

  constructor(tracer: Tracer, attributesOf: AttributesOf) {
    this.#tracer = tracer
    this.#attributesOf = attributesOf
  }

  end(): void {
    for (const { span } of this.#spansByCall.values()) span.end()
    for (const span of this.#holdSpans.clear()) span.end()
    this.#spansByCall.clear()
  }

  #onStart(event: AcquireStartEvent): void {
    const parentContext = context.active()
    const span = this.#tracer.startSpan(
      'holdfast.acquire',
      { attributes: this.#attributesOf(event) },
      parentContext,
    )
    // Track the span only if the tracer is recording it.
    if (span.isRecording()) this.#spansByCall.set(event.call, { span, parentContext })
  }

  #onGranted(event: AcquireGrantedEvent): void {
    const tokenAttributes = event.token === undefined ? {} : { 'holdfast.token': event.token }
    const acquireSpan = this.#endAcquire(event, { 'holdfast.outcome': 'granted', ...tokenAttributes })
    if (acquireSpan === undefined) return
    const attributes = { ...this.#attributesOf(event), ...tokenAttributes }
    const links = [{ context: acquireSpan.span.spanContext() }]
    this.#holdSpans.enter(event, () =>
      this.#tracer.startSpan('holdfast.hold', { attributes, links }, acquireSpan.parentContext),
    )
  }

  #endAcquire({ call }: WaitedEvent, outcomeAttributes: Attributes): AcquireSpan | undefined {
    const acquireSpan = this.#spansByCall.get(call)
    this.#spansByCall.delete(call)
    acquireSpan?.span.setAttributes(outcomeAttributes)
    acquireSpan?.span.end()
    return acquireSpan
  }
}

function endHoldSpan(event: LostEvent | ReleaseEvent, span: Span | undefined): void {
  if (span === undefined) return
  const { outcome, reason } = endOfHold(event)
  span.setAttribute('holdfast.outcome', outcome)
  if (reason !== undefined)
    span.setAttribute('holdfast.reason', reason).setStatus({ code: SpanStatusCode.ERROR })
  span.end()
}
