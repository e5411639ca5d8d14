/** Serializes and parses recordings. Input is untrusted and fully validated before playback. */
import { withoutByteOrderMark } from '../base/byte-order-mark.ts';
import { QuorateError } from '../base/errors.ts';
import { type Recorded, type Recording, recordingVersion } from './recording.ts';

/** The maximum length of a serialized recording. */
export const recordingCharactersMax = 2 ** 26;
/** The maximum number of events in a recording. */
export const recordingEventsMax = 500_000;

/** The recording as one line of JSON. */
export function encodeRecording(recording: Recording): string {
  return JSON.stringify(recording);
}

/**
 * Parses a recording from a file or an HTML page.
 *
 * @throws QuorateError `recording-damaged` if it is invalid or incomplete, `file-too-large`, or
 * `format-too-new` if a later release wrote it
 */
export function decodeRecording(text: string): Recording {
  if (text.length > recordingCharactersMax) {
    const message = `the recording has ${text.length} characters, and the limit is ${recordingCharactersMax}`;
    throw new QuorateError('file-too-large', message);
  }
  let parsed: unknown;
  try {
    parsed = JSON.parse(withoutByteOrderMark(text));
  } catch {
    throw corrupt('not a cluster recording: it is not JSON');
  }
  if (!isObject(parsed) || parsed.format !== 'quorate-recording') {
    throw corrupt('not a cluster recording: the `quorate-recording` marker is missing');
  }
  const { version, events } = parsed;
  if (!isCount(version) || version === 0) throw corrupt('the recording has no version');
  if (version > recordingVersion) {
    const message = `the recording has version ${version}, but this release supports only up to ${recordingVersion}`;
    throw new QuorateError('format-too-new', message);
  }
  for (const [name, isValid] of Object.entries(headerShape)) {
    if (!isValid(parsed[name])) throw corrupt(`the recording is corrupt: its ${name} is invalid`);
  }
  if (!Array.isArray(events)) throw corrupt('the recording is corrupt: it has no events');
  if (events.length > recordingEventsMax) {
    const message = `the recording has ${events.length} events, and the limit is ${recordingEventsMax}`;
    throw new QuorateError('file-too-large', message);
  }
  checkEvents(events);
  return parsed as unknown as Recording;
}

function checkEvents(events: readonly unknown[]): void {
  let lastMs = 0;
  for (const [at, event] of events.entries()) {
    const problem = problemOf(event);
    if (problem !== undefined)
      throw corrupt(`the recording is corrupt: event ${at + 1} ${problem}`);
    const { atMs } = event as Recorded;
    if (atMs < lastMs) {
      throw corrupt(`the recording is corrupt: event ${at + 1} is earlier than the one before`);
    }
    lastMs = atMs;
  }
}

/** Returns why an event is invalid, or undefined if it is valid. */
function problemOf(event: unknown): string | undefined {
  if (!isObject(event)) return 'is not an object';
  const { type, atMs } = event;
  if (!isTime(atMs)) return 'has no timestamp';
  const shape =
    typeof type === 'string' && Object.hasOwn(shapes, type) ? shapes[type as Type] : null;
  if (shape === null) return 'is of an unknown type';
  for (const [name, isValid] of Object.entries(shape)) {
    if (!isValid(event[name])) return `(${type}) has an invalid ${name}`;
  }
  return undefined;
}

type Check = (value: unknown) => boolean;
type Type = Recorded['type'];
/** The field validators of each event type. */
type Shapes = {
  readonly [Each in Type]: {
    readonly [Field in Exclude<keyof Extract<Recorded, { type: Each }>, 'type' | 'atMs'>]-?: Check;
  };
};

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && Number(value) >= 0;
const isTime = (value: unknown): value is number => Number.isFinite(value) && Number(value) >= 0;
const isText: Check = (value) => typeof value === 'string';
const isName: Check = (value) => typeof value === 'string' && value !== '';
const isNameOrNull: Check = (value) => value === null || isName(value);
const isNames: Check = (value) => Array.isArray(value) && value.every(isName);
const isEntries: Check = (value) =>
  Array.isArray(value) &&
  value.every((entry) => isObject(entry) && isCount(entry.term) && isText(entry.text));
const oneOf =
  (...names: readonly string[]): Check =>
  (value) =>
    names.includes(value as string);
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value);

const headerShape: Readonly<Record<string, Check>> = {
  source: oneOf('simulator', 'laboratory', 'members'),
  title: isText,
  repeat: optional(isText),
  omitted: optional(isCount),
};

const messageEnd = { message: isCount };

const shapes: Shapes = {
  process: { member: isName, state: oneOf('running', 'paused', 'down', 'wiped', 'removed') },
  replica: {
    member: isName,
    role: optional(oneOf('follower', 'pre-candidate', 'candidate', 'leader', 'learner')),
    term: optional(isCount),
    vote: optional(isNameOrNull),
    leader: optional(isNameOrNull),
    commit: optional(isCount),
    applied: optional(isCount),
    voters: optional(isNames),
    learners: optional(isNames),
  },
  entries: { member: isName, from: isCount, entries: isEntries },
  sent: {
    message: isCount,
    from: isName,
    to: isName,
    kind: oneOf(
      ...['vote', 'vote-answer', 'append', 'append-answer', 'heartbeat', 'snapshot', 'other'],
    ),
    text: isText,
  },
  arrived: messageEnd,
  lost: messageEnd,
  applied: {
    member: isName,
    index: isCount,
    command: isText,
    answer: isText,
    state: optional(isText),
  },
  link: { from: isName, to: isName, state: oneOf('whole', 'slow', 'cut') },
  split: { sides: (value) => Array.isArray(value) && value.every(isNames) },
  said: {
    kind: oneOf(
      ...['fault', 'heal', 'start', 'end', 'leader', 'membership', 'phase', 'client', 'violation'],
    ),
    member: optional(isName),
    text: isText,
  },
  heard: { member: isName, from: optional(isName), value: isText },
  believes: { member: isName, of: isName, state: oneOf('alive', 'suspect', 'failed', 'left') },
};

function corrupt(message: string): QuorateError {
  return new QuorateError('recording-damaged', message);
}
