/** The rules of topics: an append-only log of messages with consecutive offsets and bounded retention. */
import { QuorateError } from '../base/errors.ts';
import { type ByteString, endOf, toText } from './byte-string.ts';
import { timerKinds } from './records/timers.ts';
import * as is from './shape.ts';
import { type NativeView, native, requireBlobs, rule, type View } from './view.ts';

const retentionShape = is.object({ count: is.count, ageMs: is.duration, bytes: is.count });

interface TopicState {
  /** Offsets up to this one have been removed. */
  trimmed: number;
  last: number;
  bytes: number;
  retention: is.Infer<typeof retentionShape>;
  timerMs?: number | undefined;
}

const trimmedAtOnce = 1_000;
const readMessagesMax = 1_000;
const readBytesMax = 2 ** 20;

/** Appends a message and returns its offset. */
export const publish = rule({
  name: 'publish',
  args: is.object({ topic: is.name, retention: retentionShape }),
  run(given, { topic, retention }, blobs): number {
    const view = open(given, 'write', topic);
    requireBlobs(blobs, 1);
    view.requireSpace();
    const key = stateKey(topic);
    const state = view.records.get<TopicState>(key) ?? { trimmed: 0, last: 0, bytes: 0, retention };
    view.records.set(key, state);
    state.retention = retention;
    state.bytes += blobs[0]!.length;
    view.records.create(messageKey(topic, ++state.last), view.nowMs, blobs[0]!.slice());
    trim(view, topic, state);
    view.notify(key);
    return state.last;
  },
});

/** The latest offset. It is a command so that it is ordered before the caller's later messages. */
export const lastOffset = rule({
  name: 'topic-offset',
  args: is.name,
  run: (view, topic): number =>
    open(view, 'read', topic).records.get<TopicState>(stateKey(topic))?.last ?? 0,
});

/** Attaches the messages that follow `after` and returns how many, or null if there are none. */
export const readTopic = rule({
  name: 'topic-read',
  query: true,
  args: is.object({ topic: is.name, after: is.count }),
  channel: ({ topic }) => stateKey(topic),
  run(given, { topic, after }): number | null {
    const view = open(given, 'read', topic);
    const state = view.records.get<TopicState>(stateKey(topic));
    if (state === undefined || after >= state.last) return null;
    if (after < state.trimmed) {
      throw new QuorateError(
        'subscriber-behind',
        `messages ${after + 1} to ${state.trimmed} of topic "${toText(topic)}" are no longer retained: subscribe with { after: ${state.trimmed} } to skip them, or raise the retention`,
        { details: { after, oldestOffset: state.trimmed + 1, lastOffset: state.last } },
      );
    }
    const available = Math.min(state.last - after, readMessagesMax);
    let count = 0;
    for (let bytes = 0; count < available && bytes < readBytesMax; ) {
      const body = view.records.body(messageKey(topic, after + ++count))!;
      view.attach(body);
      bytes += body.length;
    }
    return count;
  },
});

export function onTopicTimer(view: NativeView, topic: ByteString): void {
  const state = view.records.edit<TopicState>(stateKey(topic));
  state.timerMs = undefined;
  trim(view, topic, state);
}

function trim({ records, timers, nowMs }: NativeView, topic: ByteString, state: TopicState): void {
  const { count, ageMs, bytes } = state.retention;
  for (let left = trimmedAtOnce; state.trimmed < state.last; left--) {
    if (left === 0) return timers.arm(state, nowMs + 1, timerKinds.topic, topic);
    const key = messageKey(topic, state.trimmed + 1);
    const endsMs = records.get<number>(key)! + ageMs;
    const retained = state.last - state.trimmed;
    if (endsMs > nowMs && (retained === 1 || (retained <= count && state.bytes <= bytes))) {
      return timers.arm(state, Math.max(endsMs, nowMs + 1_000), timerKinds.topic, topic);
    }
    state.bytes -= records.body(key)!.length;
    state.trimmed++;
    records.delete(key);
  }
}

function open(view: View, access: 'read' | 'write', topic: ByteString): NativeView {
  const prefix = `quorate/topic/${topic}/`;
  view.authorize(access, prefix, endOf(prefix));
  return native(view, 'topics');
}

const stateKey = (topic: ByteString): ByteString => `#topic/${topic}`;
const messageKey = (topic: ByteString, offset: number): ByteString => `#message/${topic}/${offset}`;
