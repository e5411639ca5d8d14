/**
 * Until release 0.7 is active, the send-or-start transaction acts as in 0.6, whose members must be able to
 * replay it, so a run that ends or is replaced drops its events. The transaction therefore also writes each
 * event to an ordinary key, which a worker deletes once a run has read the event and has ended well.
 * Nothing delivers a leftover copy: a worker of 0.6, or a failed run, may have acted on its event.
 */
import { assert } from '../../base/assert.ts';
import { base64Of } from '../../base/base64.ts';
import { parseJson, stringifyJson } from '../../base/json.ts';
import { warnOnce } from '../../base/warnings.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { write } from '../../primitives/keys.ts';
import type { ItemEvent } from '../../primitives/queue/events.ts';
import { type JournalPart, readJournal } from '../../primitives/queue/journal-reads.ts';
import { holdsEvent, type Step } from '../../primitives/queue/step-record.ts';
import { eventCopyPrefix } from '../../primitives/record-keys.ts';
import { idHash } from '../items/derived-ids.ts';
import { nameOfWire, strictText } from '../key-layout.ts';
import { hasFeature } from '../runtime/active-features.ts';
import { levelRemedy } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import { jsonBytes } from './formats.ts';

interface Write {
  readonly changes: Changes;
  readonly blobs: readonly Uint8Array[];
}

const keptMs = 30 * 86_400_000;
/** A server's default limit, for a store's first call. */
const assumedRequestBytesMax = 1.5 * 2 ** 20;
/** What a command needs for a copy besides its value and key, which it has twice. */
const copyOverheadBytes = 64;
const deletedAtOnce = 100;
const jsonWhitespace = ' \t\n\r';

/**
 * An event with a copy has whitespace after its JSON, which 0.6 stores with the wait and no handler sees.
 * It is random if there is no idempotency key, so that equal events have a copy each.
 */
function tagged({ client }: Core, event: ItemEvent): ItemEvent {
  const length = event.idempotencyKey === undefined ? 24 : 0;
  const tag = Array.from({ length }, () => jsonWhitespace[client.backend.random.below(4)]);
  return { ...event, value: `${event.value}${tag.join('')} ` };
}

export const hasCopy = (wait: Step): boolean =>
  holdsEvent(wait) && wait.kept === undefined && wait.result!.endsWith(' ');

function copyKeyOf({ queue, id, name, idempotencyKey, value }: ItemEvent): ByteString {
  const hash = idHash.sha256Hex?.(stringifyJson([id, name, idempotencyKey ?? null, value]));
  assert(hash !== undefined, 'the entry point provides the hash');
  return `${eventCopyPrefix}${queue}/${hash.slice(0, 32)}`;
}

function copyOf(
  { id, name, idempotencyKey, value }: ItemEvent,
  start: Uint8Array,
  position: number,
) {
  const key = idempotencyKey && nameOfWire(idempotencyKey);
  const event = parseJson(value);
  const fields = { id: nameOfWire(id), name, idempotencyKey: key, event, position };
  try {
    return jsonBytes({ ...fields, start: strictText(start) });
  } catch {
    // The payload is not UTF-8.
    return jsonBytes({ ...fields, startBase64: base64Of(start) });
  }
}

/** Whether these are the options of `connectStore()` with a password or a client certificate. */
export function connectsAsUser(options: object): boolean {
  const { endpoints, user, tls } = options as Record<string, { certificate?: string } | undefined>;
  return endpoints !== undefined && (user ?? tls?.certificate) !== undefined;
}

/** Adds a copy of each send-or-start event to a write, unless that could get the write rejected. */
export function withEventCopies(core: Core, given: Write): Write {
  const { cluster } = core.executor;
  const isEtcd = cluster.mode !== undefined && !cluster.isNative;
  if (isEtcd || hasFeature(core, 'release-0.7')) return given;
  const { puts = [], deletes = [], pushes = [], events = [], ttls = [] } = given.changes;
  const starts = new Map<string, Uint8Array>();
  for (const [at, { queue, id, ifExists }] of [...pushes.entries()].reverse())
    if (ifExists === 'replace-finished')
      starts.set(`${queue}/${id}`, given.blobs[puts.length + at]!);
  const first = events.find(({ queue, id }) => starts.has(`${queue}/${id}`));
  if (first === undefined) return given;
  if (core.hasRole) return warnAboutLoss(core, first, given, 'its role may not write copies');

  // The other half is left for what the command adds, such as a result.
  let bytesLeft = (cluster.isNative ? cluster.requestBytesMax : assumedRequestBytesMax) / 2;
  bytesLeft -= stringifyJson(given.changes).length;
  for (const { length } of given.blobs) bytesLeft -= length;
  const copies = new Map<ByteString, Uint8Array>();
  const sent: ItemEvent[] = [];
  for (const [position, event] of events.entries()) {
    const start = starts.get(`${event.queue}/${event.id}`);
    sent.push(start === undefined ? event : tagged(core, event));
    if (start === undefined) continue;
    const [key, copy] = [copyKeyOf(sent[position]!), copyOf(event, start, position)];
    copies.set(key, copy);
    bytesLeft -= 2 * key.length + copy.length + copyOverheadBytes;
    if (bytesLeft < 0) return warnAboutLoss(core, event, given, 'a write was too large for copies');
  }
  const { queue } = first;
  warn(core, queue, `their copies stay under ${eventCopyPrefix}${toText(queue)}/ for 30 days`);
  const changes = {
    ...given.changes,
    puts: [...puts, ...copies.keys()],
    // A write that sends an event again deletes its old copy, which may have the key of the new one.
    deletes: deletes.filter((key) => !copies.has(key)),
    ttls: [...ttls, ...Array.from(copies.keys(), (key): [ByteString, number] => [key, keptMs])],
    events: sent,
  };
  const [values, bodies] = [given.blobs.slice(0, puts.length), given.blobs.slice(puts.length)];
  return { changes, blobs: [...values, ...copies.values(), ...bodies] };
}

function warnAboutLoss(core: Core, { queue }: ItemEvent, given: Write, why: string) {
  warn(core, queue, `they are then lost, because ${why}`);
  return given;
}

function warn(core: Core, queue: ByteString, fate: string): void {
  // Before its first response, a store cannot know whether this applies.
  if (!core.executor.cluster.isNative) return;
  warnOnce(
    `the send-or-start events of "${toText(queue)}" still end with their run, if it fails or does not read them; ${fate}. To pass them on, ${levelRemedy}`,
    core.logger,
  );
}

/**
 * Runs the command that ends a run, and then deletes the copies of the events that the run has read.
 * @param end resolves to false if the claim has ended
 */
export async function deletingCopies<Result>(
  core: Core,
  run: {
    readonly queue: ByteString;
    readonly id: ByteString;
    readonly formerId?: ByteString | undefined;
  },
  isRead: (wait: Step) => boolean,
  end: () => Promise<Result>,
): Promise<Result> {
  const { queue, id, formerId = id } = run;
  const keys: ByteString[] = [];
  // The worker's own records do not show which events have gone back to the run since it read them.
  for (let page: number | undefined = 0; page !== undefined; ) {
    const part: JournalPart = (await core.executor.run(readJournal, { queue, id, page })).value;
    for (const { name, eventKey, result } of part.steps.filter(
      (step) => hasCopy(step) && isRead(step),
    ))
      keys.push(copyKeyOf({ queue, id: formerId, name, idempotencyKey: eventKey, value: result! }));
    page = part.next;
  }
  const ended = await end();
  if (ended === false) return ended;
  try {
    // As part of the ending, these could exceed a limit or a permission, and so fail the run.
    while (keys.length > 0)
      await core.executor.run(write, { changes: { deletes: keys.splice(0, deletedAtOnce) } });
  } catch (err) {
    const fields = { queue: nameOfWire(queue), id: nameOfWire(id), err };
    core.logger.warn(
      fields,
      'could not delete the copies of handled events: do not send them again',
    );
  }
  return ended;
}
