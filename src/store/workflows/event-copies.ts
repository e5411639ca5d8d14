/**
 * Below level 0.7, the send-or-start transaction also wrote each event to an ordinary key, because a run
 * that ended dropped its events. A worker deletes such a copy once a run has read the event and has ended
 * well. `skipped-events.ts` writes copies too. Nothing delivers a leftover copy: a failed run may have
 * acted on its event.
 */
import { assert } from '../../base/assert.ts';
import { parseJson, stringifyJson } from '../../base/json.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { write } from '../../primitives/keys.ts';
import { eventCopyPrefix } from '../../primitives/record-keys.ts';
import type { ItemEvent } from '../../primitives/workflow/events.ts';
import { type JournalPart, readJournal } from '../../primitives/workflow/journal-reads.ts';
import { holdsEvent, type Step } from '../../primitives/workflow/step-record.ts';
import { nameOfWire, strictText } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { jsonBytes } from '../values/formats.ts';
import { idHash } from '../writes/derived-ids.ts';

export interface Copy {
  /** With its tag. */
  readonly event: ItemEvent;
  /** The payload of the run that it would start, if there is room for it. */
  readonly start: Uint8Array | undefined;
  /** Among the events of its write. */
  readonly position: number;
  /** It is written before its event, which may never be sent. */
  readonly unconfirmed?: true;
}

const deletedAtOnce = 100;

/** An event with a copy has whitespace after its JSON, which no handler sees. */
export const hasCopy = (wait: Step): boolean =>
  holdsEvent(wait) && wait.kept === undefined && wait.result!.endsWith(' ');

export const prefixOf = (queue: ByteString): ByteString => `${eventCopyPrefix}${queue}/`;

export function copyKeyOf({ queue, id, name, idempotencyKey, value }: ItemEvent): ByteString {
  const hash = idHash.sha256Hex?.(stringifyJson([id, name, idempotencyKey ?? null, value]));
  assert(hash !== undefined, 'the entry point provides the hash');
  return prefixOf(queue) + hash.slice(0, 32);
}

export function encodeCopy({ event, start, ...rest }: Copy): Uint8Array {
  const { id, name, idempotencyKey: key, value } = event;
  const idempotencyKey = key && nameOfWire(key);
  const fields = { id: nameOfWire(id), name, idempotencyKey, event: parseJson(value), ...rest };
  if (start === undefined) return jsonBytes(fields);
  try {
    return jsonBytes({ ...fields, start: strictText(start) });
  } catch {
    // The payload is not UTF-8.
    return jsonBytes({ ...fields, startBase64: start.toBase64() });
  }
}

/** Never rejects, because the write that makes these copies needless has succeeded or failed already. */
export async function deleteCopies(core: Core, events: readonly ItemEvent[]): Promise<void> {
  const keys = events.map(copyKeyOf);
  try {
    while (keys.length > 0)
      await core.executor.run(write, { changes: { deletes: keys.splice(0, deletedAtOnce) } });
  } catch (err) {
    const { queue, id } = events[0]!;
    core.logger.warn(
      { queue: nameOfWire(queue), id: nameOfWire(id), err },
      'could not delete the copies of events that were handled or never sent: do not send them again',
    );
  }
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
  const events: ItemEvent[] = [];
  // The worker's own records do not show which events have gone back to the run since it read them.
  for (let page: number | undefined = 0; page !== undefined;) {
    const part: JournalPart = (await core.executor.run(readJournal, { queue, id, page })).value;
    for (const { name, eventKey, result } of part.steps.filter(hasCopy).filter(isRead))
      events.push({ queue, id: formerId, name, idempotencyKey: eventKey, value: result! });
    page = part.next;
  }
  const ended = await end();
  // As part of the ending, the deletions could exceed a limit or a permission, and so fail the run.
  if (ended !== false) await deleteCopies(core, events);
  return ended;
}
