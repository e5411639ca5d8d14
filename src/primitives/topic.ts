/**
 * The store operations on topics. A topic is an append-only log of messages with consecutive
 * offsets and bounded retention.
 *
 * A removed topic leaves only its last offset and time, in one of a fixed number of hash buckets. A
 * new removable topic starts above its bucket's offset, so a name never reuses an offset.
 */
import { crc32c } from '../base/crc32c.ts';
import { QuorateError } from '../base/errors.ts';
import { type ByteString, endOf, toBytes, toText } from './byte-string.ts';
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
  /** The fingerprint of the message at offset `trimmed`: see {@link markAt}. */
  trimmedMark?: string | undefined;
  /**
   * The `Removed` record of the topic's hash bucket when it was created. Offsets start after its
   * `last`.
   */
  origin?: Removed | undefined;
  removal?: { readonly afterMs: number; readonly publishedMs: number; atMs?: number } | undefined;
}

/** The highest offset and the latest time of a message among the removed topics of a bucket. */
interface Removed {
  readonly last: number;
  readonly publishedMs: number;
}

/**
 * The attached messages follow the offset `from`. `mark` is the fingerprint of the last of them or,
 * if there are none, of the message at `from`.
 */
export interface TopicPage {
  readonly from: number;
  readonly mark: string | undefined;
  /** Whether the topic has no further messages. */
  readonly isEnd: boolean;
  /** The latest publisher's retention. Only with messages. */
  readonly retention?: TopicState['retention'];
}

const removedBuckets = 256;
const markedBytesMax = 256;

const trimmedAtOnce = 1_000;
const readMessagesMax = 1_000;
const readBytesMax = 2 ** 20;

export const messageShape = is.object({
  topic: is.name,
  retention: retentionShape,
  removeAfterMs: is.optional(is.duration),
});
export type TopicMessage = is.Infer<typeof messageShape>;

/** Appends a message and returns its offset. */
export const publish = rule({
  name: 'publish',
  since: 'always',
  args: messageShape,
  needs: ({ removeAfterMs }) => (removeAfterMs === undefined ? undefined : 'topic-removal'),
  run(given, message, blobs): number {
    const view = open(given, 'write', message.topic);
    requireBlobs(blobs, 1);
    view.requireSpace();
    return appendMessage(view, message, blobs[0]!);
  },
});

/** Appends a message that has been authorized, and returns its offset. */
export function appendMessage(
  view: NativeView,
  { topic, retention, removeAfterMs }: TopicMessage,
  body: Uint8Array,
): number {
  const key = stateKey(topic);
  let state = view.records.get<TopicState>(key);
  if (state === undefined) {
    const origin = removeAfterMs === undefined ? undefined : removedLike(view, topic);
    state = { trimmed: origin?.last ?? 0, last: origin?.last ?? 0, bytes: 0, retention, origin };
  }
  view.records.set(key, state);
  state.retention = retention;
  state.removal =
    removeAfterMs === undefined ? undefined : { afterMs: removeAfterMs, publishedMs: view.nowMs };
  state.bytes += body.length;
  view.records.create(messageKey(topic, ++state.last), view.nowMs, body.slice());
  trim(view, topic, state);
  view.notify(key);
  return state.last;
}

/** The latest offset. It is a command so that it is ordered before the caller's later messages. */
export const lastOffset = rule({
  name: 'topic-offset',
  since: 'always',
  args: is.name,
  // Retried later, it would miss a message.
  isEssential: () => true,
  run: (view, topic): number =>
    open(view, 'read', topic).records.get<TopicState>(stateKey(topic))?.last ?? 0,
});

/** Attaches the messages that follow `after` and returns how many, or null if there are none. */
export const readTopic = rule({
  name: 'topic-read',
  since: 'always',
  query: true,
  args: is.object({ topic: is.name, after: is.count }),
  channel: ({ topic }) => stateKey(topic),
  run(given, { topic, after }): number | null {
    const view = open(given, 'read', topic);
    const state = view.records.get<TopicState>(stateKey(topic));
    if (state === undefined || after >= state.last) return null;
    return attachMessages(view, topic, state, after);
  },
});

/**
 * The long polls, by their arguments object, that were up to date when they began to wait. Every
 * publish wakes them, so they cannot have missed a message of a removed topic.
 */
const waiting = new WeakSet<object>();

/**
 * Like `readTopic`, but notices restores and removals. Returns null if the subscriber is up to date.
 * `mark` identifies the message at `after`, and `seenMs` is when the subscriber was last up to date.
 * With `peek`, it only checks the position and returns its mark.
 */
export const followTopic = rule({
  name: 'topic-follow',
  since: 'topic-removal',
  query: true,
  args: is.object({
    topic: is.name,
    after: is.count,
    mark: is.optional(is.text),
    seenMs: is.optional(is.finite),
    peek: is.optional(is.flag),
  }),
  channel: ({ topic }) => stateKey(topic),
  run(given, args): TopicPage | null {
    const { topic, after, mark, seenMs = -1, peek } = args;
    const view = open(given, 'read', topic);
    const state = view.records.get<TopicState>(stateKey(topic));
    const removed = state === undefined ? removedLike(view, topic) : state.origin;
    let from = after;
    if (removed !== undefined && after <= removed.last) {
      const mayHaveMissed = after < removed.last && seenMs <= removed.publishedMs;
      if (mayHaveMissed && !waiting.has(args)) throw removedMeanwhile(topic, after, state);
      from = state === undefined ? 0 : removed.last;
    } else {
      const stored = state && markAt(view, topic, state, after);
      const isOther = mark !== undefined && stored !== undefined && stored !== mark;
      if (isOther || after > (state?.last ?? 0)) throw otherHistory(topic, after, state);
    }
    const isEnd = from === (state?.last ?? 0);
    if (peek) return { from, mark: state && markAt(view, topic, state, from), isEnd };
    if (state !== undefined && !isEnd) {
      const to = from + attachMessages(view, topic, state, from);
      const { last, retention } = state;
      return { from, mark: markAt(view, topic, state, to), isEnd: to === last, retention };
    }
    if (from !== after) return { from, mark: undefined, isEnd };
    waiting.add(args);
    return null;
  },
});

function attachMessages(
  view: NativeView,
  topic: ByteString,
  state: TopicState,
  after: number,
): number {
  if (after < state.trimmed) {
    throw new QuorateError(
      'subscriber-behind',
      `messages ${after + 1} to ${state.trimmed} of topic "${toText(topic)}" are no longer retained: subscribe with { after: ${state.trimmed} } to skip them, or raise the retention`,
      { details: { after, ...boundsOf(state) } },
    );
  }
  const available = Math.min(state.last - after, readMessagesMax);
  let count = 0;
  for (let bytes = 0; count < available && bytes < readBytesMax;) {
    const body = view.records.body(messageKey(topic, after + ++count))!;
    view.attach(body);
    bytes += body.length;
  }
  return count;
}

function boundsOf(state: TopicState | undefined) {
  return { oldestOffset: (state?.trimmed ?? 0) + 1, lastOffset: state?.last ?? 0 };
}

function removedMeanwhile(topic: ByteString, after: number, state?: TopicState): QuorateError {
  return new QuorateError(
    'subscriber-behind',
    `topic "${toText(topic)}" may have been removed with messages after offset ${after}: subscribe with { after: ${state?.trimmed ?? 0} } to skip them, or raise removeAfterMs`,
    { details: { after, ...boundsOf(state) } },
  );
}

function otherHistory(topic: ByteString, after: number, state?: TopicState): QuorateError {
  return new QuorateError(
    'out-of-range',
    `cannot continue after offset ${after}: topic "${toText(topic)}" ends at ${state?.last ?? 0} and does not have that message. If the store was restored or recreated, reload your state and subscribe again`,
    { details: { after, ...boundsOf(state) } },
  );
}

/**
 * A message's fingerprint, which distinguishes it from one that got the same offset after a
 * restore. Undefined if unknown.
 */
function markAt(
  view: NativeView,
  topic: ByteString,
  state: TopicState,
  offset: number,
): string | undefined {
  if (offset === state.trimmed) return state.trimmedMark;
  if (offset < state.trimmed || offset > state.last) return undefined;
  return markOf(view, messageKey(topic, offset));
}

function markOf({ records }: NativeView, key: ByteString): string {
  const body = records.body(key)!;
  const checksum = crc32c(body, 0, Math.min(body.length, markedBytesMax));
  return `${records.get<number>(key)}/${body.length}/${checksum}`;
}

export function onTopicTimer(view: NativeView, topic: ByteString): void {
  const state = view.records.edit<TopicState>(stateKey(topic));
  state.timerMs = undefined;
  trim(view, topic, state);
}

function trim(view: NativeView, topic: ByteString, state: TopicState): void {
  const { records, timers, nowMs } = view;
  const { count, ageMs, bytes } = state.retention;
  for (let left = trimmedAtOnce; state.trimmed < state.last; left--) {
    // One removal is always allowed, so that retention keeps up with publishers.
    const isEnough = left === 0 || (left < trimmedAtOnce && view.isOverBudget);
    if (isEnough) return timers.arm(state, nowMs + 1, timerKinds.topic, topic);
    const key = messageKey(topic, state.trimmed + 1);
    const endsMs = records.get<number>(key)! + ageMs;
    const retained = state.last - state.trimmed;
    if (endsMs > nowMs && (retained === 1 || (retained <= count && state.bytes <= bytes))) {
      return timers.arm(state, Math.max(endsMs, nowMs + 1_000), timerKinds.topic, topic);
    }
    state.trimmedMark = view.has('topic-removal') ? markOf(view, key) : undefined;
    const { length } = records.body(key)!;
    view.charge(length);
    state.bytes -= length;
    state.trimmed++;
    records.delete(key);
  }
  removeIfIdle(view, topic, state);
}

/** Removes a topic that has `removeAfterMs`, or schedules that. The topic must be empty. */
function removeIfIdle(view: NativeView, topic: ByteString, state: TopicState): void {
  const { removal } = state;
  if (removal === undefined) return;
  // Remove the topic in a later log entry, so that waiting subscribers are woken before it goes.
  removal.atMs ??= Math.max(removal.publishedMs + removal.afterMs, view.nowMs + 1);
  if (removal.atMs > view.nowMs)
    return view.timers.arm(state, removal.atMs, timerKinds.topic, topic);
  const before = removedLike(view, topic);
  view.records.set<Removed>(bucketKey(topic), {
    last: Math.max(state.last, before?.last ?? 0),
    publishedMs: Math.max(removal.publishedMs, before?.publishedMs ?? 0),
  });
  view.records.delete(stateKey(topic));
  view.notify(stateKey(topic));
}

function removedLike(view: NativeView, topic: ByteString): Removed | undefined {
  return view.records.get<Removed>(bucketKey(topic));
}

function bucketKey(topic: ByteString): ByteString {
  return `#topics-removed/${(crc32c(toBytes(topic), 0, topic.length) >>> 0) % removedBuckets}`;
}

/** @throws QuorateError `access-denied` */
export function authorizeTopic(view: View, access: 'read' | 'write', topic: ByteString): void {
  const prefix = `quorate/topic/${topic}/`;
  view.authorize(access, prefix, endOf(prefix));
}

function open(view: View, access: 'read' | 'write', topic: ByteString): NativeView {
  authorizeTopic(view, access, topic);
  return native(view, 'topics');
}

const stateKey = (topic: ByteString): ByteString => `#topic/${topic}`;
const messageKey = (topic: ByteString, offset: number): ByteString => `#message/${topic}/${offset}`;
