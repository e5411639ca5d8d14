/**
 * OpenTelemetry spans. Every 1.x copy of `@opentelemetry/api` shares the application's SDK through one
 * global. Reading that global instead of loading the package leaves bundlers nothing to resolve, and
 * costs one property lookup when there is no SDK.
 */
import type {
  Context,
  ContextManager,
  Span,
  SpanOptions,
  TextMapGetter,
  TextMapPropagator,
  TextMapSetter,
  TracerProvider,
} from '@opentelemetry/api';
import { QuorateError } from '../base/errors.ts';
import { describeError } from './runtime/failures.ts';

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
const rootContext = contextOf({});
/** The active context for an SDK without a context manager. It does not survive an `await`. */
let enteredContext = rootContext;

/** The active trace context, to be stored with an item. */
export function activeTrace(): string | undefined {
  const sdk = registeredSdk();
  if (sdk === undefined) return undefined;
  const context = activeContext(sdk);
  const ids = (context.getValue(spanKey) as Span | undefined)?.spanContext();
  if (ids === undefined) return undefined;
  const flags = ids.traceFlags.toString(16).padStart(2, '0');
  const minimal = `traceparent=00-${ids.traceId}-${ids.spanId}-${flags}`;
  const carrier = new URLSearchParams(minimal);
  sdk.propagation?.inject(context, carrier, carrierAccess);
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
  grant: { readonly attempt: number; readonly trace?: string | undefined },
): OpenSpan | undefined {
  const sdk = registeredSdk();
  if (sdk === undefined) return undefined;
  const attributes = {
    ...messaging('process', queue),
    'messaging.message.id': id,
    'quorate.attempt': grant.attempt,
  };
  const parent = storedContext(sdk, new URLSearchParams(grant.trace));
  const pusher = parent.getValue(spanKey) as Span | undefined;
  const links = pusher === undefined ? [] : [{ context: pusher.spanContext() }];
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
  return sdk.context?.active() ?? enteredContext;
}

function storedContext(sdk: Sdk, carrier: URLSearchParams): Context {
  const [, traceId, spanId, flags] =
    traceparentPattern.exec(carrier.get('traceparent') ?? '') ?? [];
  if (flags === undefined) return rootContext;
  const ids = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  const context = rootContext.setValue(spanKey, { spanContext: () => ids });
  return sdk.propagation?.extract(context, carrier, carrierAccess) ?? context;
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
  const span = sdk.trace.getTracer('quorate').startSpan(name, options, parent);
  const context = parent.setValue(spanKey, span);
  return {
    enter(work) {
      if (sdk.context !== undefined) return sdk.context.with(context, work);
      const outer = enteredContext;
      enteredContext = context;
      try {
        return work();
      } finally {
        enteredContext = outer;
      }
    },
    fail(error) {
      if (!span.isRecording()) return;
      const message = describeError(error).error;
      const type = error instanceof Error ? error.name : '_OTHER';
      span.setAttribute('error.type', error instanceof QuorateError ? error.code : type);
      span.recordException(error instanceof Error ? error : message);
      span.setStatus({ code: errorStatus, message });
    },
    end() {
      if (span.isRecording()) span.end();
    },
  };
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
