/** Gives each send-or-start event of a command a copy (see `event-copies.ts`), or rejects the command. */
import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import { eventCopyPrefix } from '../../primitives/record-keys.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, mayBeApplied } from '../backends/calls/failures.ts';
import type { Reply } from '../runtime/calls.ts';
import { levelRemedy } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import { type Copy, prefixOf, tagged } from '../workflows/event-copies.ts';
import { CopiedCommand, type EventCommand, isRejected, tooLarge } from './copied-command.ts';
import { CopySpace } from './copy-space.ts';

const defaultQuotaBytes = 2 * 2 ** 30;
/** The share for the payloads that one write's copies repeat. It counts at most the default quota, to bound memory. */
const repeatedShare = 1 / 16;

/** For more workflows, an error names their common prefix. */
const namedPrefixesMax = 4;

export class EventCopier {
  readonly #core: Core;
  readonly #quotaBytes: number;
  readonly #spaces = new Map<ByteString, CopySpace>();

  constructor(core: Core, quotaBytes = defaultQuotaBytes) {
    this.#core = core;
    this.#quotaBytes = quotaBytes;
  }

  /** @throws QuorateError `access-denied`, `no-space`, or the command's rejection */
  async run<Value>(command: EventCommand<Value>): Promise<Reply<Value>> {
    const core = this.#core;
    const { changes, blobs } = command;
    const repeatedBytesMax = Math.min(this.#quotaBytes, defaultQuotaBytes) * repeatedShare;
    // Also on a backend that rejects all events, because it may have switched to native commands.
    const copies = core.executor.cluster.has('kept-events')
      ? []
      : copiesFor(core, command, repeatedBytesMax);
    if (copies.length === 0) return command.send(changes, blobs);
    try {
      return await this.#sendCopied(command, copies);
    } catch (error) {
      const mayBeForCopies = isRejected(error, 'access-denied', 'no-space', ...tooLarge);
      if (mayBeForCopies && (await this.#hasWindowEnded(command.limits())))
        return command.send(changes, blobs);
      throw hasCode(error, 'access-denied') ? namingCopies(error, queuesOf(copies)) : error;
    }
  }

  async #sendCopied<Value>(
    command: EventCommand<Value>,
    copies: readonly Copy[],
  ): Promise<Reply<Value>> {
    const queues = queuesOf(copies);
    // A write that sends an event again frees the space of its old copy.
    const replacesCopy = command.changes.deletes?.some((key) => key.startsWith(eventCopyPrefix));
    const needsSpace = this.#core.executor.cluster.isNative && !replacesCopy;
    const spaces = needsSpace ? queues.map((queue) => this.#spaceOf(queue)) : [];
    // Only a doubtful estimate makes the write wait, so all others keep their turn.
    for (const space of spaces) if (space.seemsFull()) await space.requireRoom(command.limits());
    const reply = await new CopiedCommand(this.#core, command, copies).send();
    for (const copy of copies) this.#spaceOf(copy.event.queue).add(copy);
    for (const queue of queues) this.#announce(queue);
    return reply;
  }

  /** Asks the cluster, because the last check may be old. False if it does not respond. */
  async #hasWindowEnded(limits: Limits): Promise<boolean> {
    const { client, executor, logger } = this.#core;
    await client
      .retry(limits, (attempt) => executor.cluster.check(attempt))
      .catch((err: unknown) => logger.debug({ err }, "could not check the cluster's features"));
    return executor.cluster.has('kept-events');
  }

  #spaceOf(queue: ByteString): CopySpace {
    if (!this.#spaces.has(queue))
      this.#spaces.set(queue, new CopySpace(this.#core, prefixOf(queue), this.#quotaBytes));
    return this.#spaces.get(queue)!;
  }

  #announce(queue: ByteString): void {
    // The window may have ended since the previous check.
    if (this.#core.executor.cluster.has('kept-events')) return;
    warnOnce(
      `the send-or-start events of "${toText(queue)}" still end with their run, if it fails or does not read them; their copies stay under ${toText(prefixOf(queue))} for 30 days. To pass them on, ${levelRemedy}`,
      this.#core.logger,
    );
  }
}

/** @param repeatedBytesMax beyond it, only the first event of each id is copied with the payload */
function copiesFor(
  core: Core,
  { changes, blobs }: EventCommand<unknown>,
  repeatedBytesMax: number,
): Copy[] {
  const { puts = [], pushes = [], events = [] } = changes;
  const starts = new Map<string, Uint8Array>();
  // The first push of an id starts its run.
  for (const [at, { queue, id, ifExists }] of [...pushes.entries()].reverse())
    if (ifExists === 'replace-finished') starts.set(`${queue}/${id}`, blobs[puts.length + at]!);
  const copiedTargets = new Set<string>();
  let repeatedBytes = 0;
  return events.flatMap((event, position) => {
    const target = `${event.queue}/${event.id}`;
    const start = starts.get(target);
    if (start === undefined) return [];
    const isRepeated = copiedTargets.has(target);
    copiedTargets.add(target);
    if (isRepeated) repeatedBytes += start.length;
    const hasRoom = !isRepeated || repeatedBytes <= repeatedBytesMax;
    return { event: tagged(core, event), start: hasRoom ? start : undefined, position };
  });
}

const queuesOf = (copies: readonly Copy[]): ByteString[] => [
  ...new Set(copies.map(({ event }) => event.queue)),
];

/** The store does not say which key it has denied, and the caller does not know of the copies. */
function namingCopies(cause: unknown, queues: readonly ByteString[]): QuorateError {
  const named = queues.slice(0, namedPrefixesMax).map((queue) => toText(prefixOf(queue)));
  const prefixes = queues.length > namedPrefixesMax ? eventCopyPrefix : named.join(' and ');
  const text = `permission denied: until release 0.7 is active, send-or-start also writes a copy of each event. Grant this user's role readwrite on the prefix ${prefixes}, besides the keys and queues that it writes, or upgrade the servers`;
  return new QuorateError('access-denied', text, { cause, maybeApplied: mayBeApplied(cause) });
}
