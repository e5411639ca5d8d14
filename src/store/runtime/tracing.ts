/**
 * OpenTelemetry spans. Every 1.x copy of `@opentelemetry/api` shares the application's SDK through one
 * global. Reading that global instead of loading the package leaves bundlers nothing to resolve, and
 * costs one property lookup when there is no SDK.
 */
import type {
  Context,
  ContextManager,
  Span,
  SpanContext,
  SpanOptions,
  TextMapGetter,
  TextMapPropagator,
  TextMapSetter,
  TracerProvider,
} from '@opentelemetry/api';
import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import { describeError } from '../backends/calls/failures.ts';

interface Sdk {
  readonly trace: TracerProvider;
  readonly context?: ContextManager;
  readonly propagation?: TextMapPropagator;
}

/** A span that has started. Calls after `end` do nothing. */
export interface OpenSpan {
  /** Calls `work` with this span as the active one. */
  enter<T>(work: () => T): T;
  fail(error: unknown): void;
  end(): void;
}

const sdkKey = Symbol.for('opentelemetry.js.api.1');
const spanKey = Symbol.for('OpenTelemetry Context Key SPAN');
const spanKinds = { producer: 3, consumer: 4 };
const errorStatus = 2;
const traceparentPattern = /^00-(?!0{32})([\da-f]{32})-([\da-f]{16})-([\da-f]{2})$/;
/** Above this size, an item stores only the span's ids, without baggage and trace state. */
const carrierSizeMax = 1_024;
const carrierAccess: TextMapGetter<URLSearchParams> & TextMapSetter<URLSearchParams> = {
  get: (carrier, key) => carrier.get(key) ?? undefined,
  keys: (carrier) => [...carrier.keys()],
  set: (carrier, key, value) => carrier.set(key, value),
};
const noSpan: OpenSpan = { enter: (work) => work(), fail: () => {}, end: () => {} };
const rootContext = contextOf({});
/** The active context for an SDK without a context manager. It does not survive an `await`. */
let enteredContext = rootContext;

/** The active trace context, to be stored with an item. */
export function activeTrace(): string | undefined {
  const sdk = registeredSdk();
  return sdk && guarded(() => carrierOf(sdk));
}

function carrierOf(sdk: Sdk): string | undefined {
  const context = activeContext(sdk);
  const ids = (context.getValue(spanKey) as Span | undefined)?.spanContext();
  if (ids === undefined) return undefined;
  const flags = ids.traceFlags.toString(16).padStart(2, '0');
  const minimal = `traceparent=00-${ids.traceId}-${ids.spanId}-${flags}`;
  const carrier = new URLSearchParams(minimal);
  guarded(() => sdk.propagation?.inject(context, carrier, carrierAccess));
  const full = carrier.toString();
  return full.length <= carrierSizeMax ? full : minimal;
}

export function tracePush<T>(queue: string, push: () => Promise<T>): Promise<T> {
  const sdk = registeredSdk();
  if (sdk === undefined) return push();
  const options = { kind: spanKinds.producer, attributes: messaging('send', queue) };
  return within(startSpan(sdk, `send ${queue}`, options), push);
}

/** Starts the span of an attempt. It is a child of the span that pushed the item, and links to it. */
export function startItemSpan(
  queue: string,
  id: string,
  grant: {
    readonly attempt: number;
    readonly name?: string | undefined;
    readonly trace?: string | undefined;
  },
): OpenSpan | undefined {
  const sdk = registeredSdk();
  if (sdk === undefined) return undefined;
  const attributes = {
    ...messaging('process', queue),
    'messaging.message.id': id,
    'quorate.attempt': grant.attempt,
    ...(grant.name !== undefined && { 'quorate.item.name': grant.name }),
  };
  const parent = storedContext(sdk, new URLSearchParams(grant.trace));
  const pusher = guarded(() => (parent.getValue(spanKey) as Span | undefined)?.spanContext());
  const links = pusher === undefined ? [] : [{ context: pusher }];
  return startSpan(
    sdk,
    `process ${queue}`,
    { kind: spanKinds.consumer, attributes, links },
    parent,
  );
}

export function traceStep<T>(
  step: { readonly name: string; readonly occurrence: number },
  execute: () => Promise<T>,
): Promise<T> {
  const sdk = registeredSdk();
  if (sdk === undefined) return execute();
  const attributes = { 'quorate.step.name': step.name, 'quorate.step.occurrence': step.occurrence };
  return within(startSpan(sdk, `step ${step.name}`, { attributes }), execute);
}

/** Each run starts a new trace, whichever span was active when the schedule was created. */
export function traceScheduledRun(
  name: string,
  run: { readonly time: string; readonly attempt: number },
  work: () => unknown,
): unknown {
  const sdk = registeredSdk();
  if (sdk === undefined) return work();
  const attributes = {
    'quorate.schedule.name': name,
    'quorate.schedule.time': run.time,
    'quorate.attempt': run.attempt,
  };
  return within(startSpan(sdk, `schedule ${name}`, { attributes }, rootContext), work);
}

/** Lock names often contain ids, so the key is an attribute and not part of the span's name. */
export function traceLockWait<T>(key: string, acquire: () => Promise<T>): Promise<T> {
  const sdk = registeredSdk();
  if (sdk === undefined) return acquire();
  return within(startSpan(sdk, 'lock wait', { attributes: { 'quorate.lock.key': key } }), acquire);
}

function registeredSdk(): Sdk | undefined {
  const sdk = (globalThis as { [sdkKey]?: Sdk })[sdkKey];
  return sdk?.trace === undefined ? undefined : sdk;
}

function activeContext(sdk: Sdk): Context {
  return guarded(() => sdk.context?.active()) ?? enteredContext;
}

function storedContext(sdk: Sdk, carrier: URLSearchParams): Context {
  const [, traceId, spanId, flags] =
    traceparentPattern.exec(carrier.get('traceparent') ?? '') ?? [];
  if (flags === undefined) return rootContext;
  const traceFlags = Number.parseInt(flags, 16);
  const ids = { traceId: traceId!, spanId: spanId!, traceFlags, isRemote: true };
  const context = rootContext.setValue(spanKey, remoteSpan(ids));
  return guarded(() => sdk.propagation?.extract(context, carrier, carrierAccess)) ?? context;
}

/** A complete no-op span, because samplers and span processors may call any method of a parent. */
function remoteSpan(ids: SpanContext): Span {
  const ignore = (): Span => span;
  const span: Span = {
    spanContext: () => ids,
    isRecording: () => false,
    setAttribute: ignore,
    setAttributes: ignore,
    addEvent: ignore,
    addLink: ignore,
    addLinks: ignore,
    setStatus: ignore,
    updateName: ignore,
    recordException: () => {},
    end: () => {},
  };
  return span;
}

/** An SDK failure loses a span, but never fails the traced work. */
function guarded<T>(trace: () => T): T | undefined {
  try {
    return trace();
  } catch (error) {
    warnOnce(`tracing failed, so some spans are missing: ${describeError(error).error}`);
    return undefined;
  }
}

function contextOf(values: Readonly<Record<symbol, unknown>>): Context {
  return {
    getValue: (key) => values[key],
    setValue: (key, value) => contextOf({ ...values, [key]: value }),
    deleteValue: (key) => contextOf({ ...values, [key]: undefined }),
  };
}

function messaging(operation: string, queue: string): Record<string, string> {
  return {
    'messaging.system': 'quorate',
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    'messaging.destination.name': queue,
  };
}

function startSpan(
  sdk: Sdk,
  name: string,
  options: SpanOptions,
  parent = activeContext(sdk),
): OpenSpan {
  const span = guarded(() => sdk.trace.getTracer('quorate').startSpan(name, options, parent));
  if (span === undefined) return noSpan;
  const context = guarded(() => parent.setValue(spanKey, span)) ?? rootContext;
  return {
    enter(work) {
      if (sdk.context !== undefined) return runIn(sdk.context, context, work);
      const outer = enteredContext;
      enteredContext = context;
      try {
        return work();
      } finally {
        enteredContext = outer;
      }
    },
    fail: (error) =>
      guarded(() => {
        if (!span.isRecording()) return;
        const message = describeError(error).error;
        const type = error instanceof Error ? error.name : '_OTHER';
        span.setAttribute('error.type', error instanceof QuorateError ? error.code : type);
        span.recordException(error instanceof Error ? error : message);
        span.setStatus({ code: errorStatus, message });
      }),
    end: () => void guarded(() => span.isRecording() && span.end()),
  };
}

/** Runs `work` exactly once, and throws only what it throws. */
function runIn<T>(manager: ContextManager, context: Context, work: () => T): T {
  let outcome: (() => T) | undefined;
  const run = (): void => {
    try {
      const result = work();
      outcome = () => result;
    } catch (error) {
      outcome = () => {
        throw error;
      };
    }
  };
  guarded(() => manager.with(context, run));
  return (outcome ?? work)();
}

async function within<T>(span: OpenSpan, work: () => T | Promise<T>): Promise<T> {
  try {
    return await span.enter(work);
  } catch (error) {
    span.fail(error);
    throw error;
  } finally {
    span.end();
  }
}
