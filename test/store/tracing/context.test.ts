/** What the store hands to a tracing SDK: attributes, the stored context and the parent that it rebuilds. */
import type { Context, Span, SpanOptions, TextMapGetter, TextMapSetter } from '@opentelemetry/api';
import { expect, it, onTestFinished, vi } from 'vitest';
import { activeTrace, startItemSpan, traceStep } from '../../../src/store/runtime/tracing.ts';
import { QuorateError } from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';

const spanKey = Symbol.for('OpenTelemetry Context Key SPAN');
const ids = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), traceFlags: 1 };
const traceparent = `00-${ids.traceId}-${ids.spanId}-01`;
const stored = `traceparent=${traceparent}`;

function sdk(more: object = {}) {
  const span = {
    spanContext: () => ids,
    isRecording: vi.fn(() => true),
    setAttribute: vi.fn(),
    recordException: vi.fn(),
    setStatus: vi.fn(),
    end: vi.fn(),
  };
  const startSpan = vi.fn((_name: string, _options: SpanOptions, _parent: Context) => span);
  const getTracer = vi.fn((_name: string) => ({ startSpan }));
  vi.stubGlobal(Symbol.for('opentelemetry.js.api.1'), { trace: { getTracer }, ...more });
  onTestFinished(() => void vi.unstubAllGlobals());
  return { span, startSpan, getTracer };
}

const itemSpan = (trace?: string) => startItemSpan('q', 'a', { attempt: 2, trace })!;

it("the span of a queue item's attempt has messaging attributes, and a remote parent that implements the full Span API", () => {
  const t = sdk();
  itemSpan(stored);
  const [name, options, context] = t.startSpan.mock.calls[0]!;
  expect([t.getTracer.mock.calls, name]).toEqual([[['quorate']], 'process q']);
  expect(options).toEqual({
    kind: 4,
    links: [{ context: { ...ids, isRemote: true } }],
    attributes: {
      'messaging.system': 'quorate',
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': 'q',
      'messaging.message.id': 'a',
      'quorate.attempt': 2,
    },
  });
  const parent = context.getValue(spanKey) as Span;
  expect(parent.setAttribute('k', 1).addEvent('e').isRecording()).toBe(false);
  const other = Symbol('other');
  const changed = context.setValue(other, 1).deleteValue(spanKey);
  expect([changed.getValue(other), changed.getValue(spanKey)]).toEqual([1, undefined]);
});

it.each([`x${traceparent}`, `${traceparent}x`, traceparent.replaceAll('a', '0')])(
  'starts a new trace instead of following the invalid traceparent %s',
  (invalid) => {
    const t = sdk();
    itemSpan(`traceparent=${invalid}`);
    expect(t.startSpan.mock.calls[0]![1].links).toEqual([]);
  },
);

it.each([1_024, 1_025])(
  'stores the fields that a propagator adds only if the trace context stays within 1,024 characters (%i)',
  (length) => {
    const value = 'x'.repeat(length - stored.length - 3);
    const read: unknown[] = [];
    sdk({
      propagation: {
        inject: (_: Context, carrier: unknown, { set }: TextMapSetter) => set(carrier, 'k', value),
        extract: (context: Context, carrier: unknown, { keys, get }: TextMapGetter) => {
          read.push(keys(carrier), get(carrier, 'absent'));
          return context;
        },
      },
    });
    expect(itemSpan(stored).enter(activeTrace)).toBe(
      length > 1_024 ? stored : `${stored}&k=${value}`,
    );
    expect([read, activeTrace()]).toEqual([[['traceparent'], undefined], undefined]);
  },
);

it.each([
  [new QuorateError('timeout', 'bad'), 'timeout'],
  [new TypeError('bad'), 'TypeError'],
  ['bad', '_OTHER'],
])(
  'records the thrown value %s on the span as the error type %s, and rethrows the value',
  async (error, type) => {
    const t = sdk({
      context: { active: () => {}, with: (_: Context, work: () => void) => work() },
    });
    const work = vi.fn(() => {
      throw error;
    });
    await expect(traceStep({ name: 's', occurrence: 3 }, work)).rejects.toBe(error);
    const attributes = { 'quorate.step.name': 's', 'quorate.step.occurrence': 3 };
    expect(t.startSpan.mock.calls[0]!.slice(0, 2)).toEqual(['step s', { attributes }]);
    const { setAttribute, recordException, setStatus, end } = t.span;
    expect(
      [work, setAttribute, recordException, setStatus, end].map(({ mock }) => mock.calls),
    ).toEqual([[[]], [['error.type', type]], [[error]], [[{ code: 2, message: 'bad' }]], [[]]]);
  },
);

it('does not modify a span that has ended, and works without a span if the SDK throws', () => {
  const [t, warnings] = [sdk(), captureWarnings()];
  t.span.isRecording.mockReturnValue(false);
  const span = itemSpan();
  span.fail('late');
  span.end();
  expect([t.span.setStatus.mock.calls, t.span.end.mock.calls]).toEqual([[], []]);
  t.getTracer.mockImplementation(() => {
    throw new Error('broken');
  });
  expect(itemSpan().enter(() => 1)).toBe(1);
  expect(warnings).toEqual(['tracing failed, so some spans are missing: broken']);
});
