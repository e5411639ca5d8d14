/** Gives each send-or-start event of a command a copy (see `event-copies.ts`), or rejects the command. */
import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import { eventCopyPrefix } from '../../primitives/record-keys.ts';
import { hasFeature } from '../runtime/active-features.ts';
import type { Reply } from '../runtime/calls.ts';
import { levelRemedy } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import type { EventCommand } from '../runtime/executor.ts';
import { hasCode, mayBeApplied } from '../runtime/failures.ts';
import { CopiedCommand } from './copied-command.ts';
import { CopySpace } from './copy-space.ts';
import { type Copy, prefixOf, tagged } from './event-copies.ts';

const defaultQuotaBytes = 2 * 2 ** 30;
/** Shares of the quota, for each workflow. */
const shares = { recount: 1 / 256, warn: 1 / 16, reject: 1 / 2 };

export class EventCopier {
  readonly #core: Core;
  readonly #quotaBytes: number;
  readonly #spaces = new Map<ByteString, CopySpace>();

  /** @param options those of `openStore()` have the quota */
  constructor(core: Core, options: object) {
    this.#core = core;
    this.#quotaBytes = (options as { quotaBytes?: number }).quotaBytes ?? defaultQuotaBytes;
  }

  /** @throws QuorateError `access-denied`, `no-space`, or the command's rejection */
  async run<Value>(command: EventCommand<Value>): Promise<Reply<Value>> {
    const core = this.#core;
    // Other backends reject every event.
    const needsCopies = core.executor.cluster.isNative && !hasFeature(core, 'release-0.7');
    const copies = needsCopies ? copiesFor(core, command) : [];
    if (copies.length === 0) return command.send(command.changes, command.blobs);
    const queues = [...new Set(copies.map(({ event }) => event.queue))];
    // A write that sends an event again frees the space of its old copy.
    const replacesCopy = command.changes.deletes?.some((key) => key.startsWith(eventCopyPrefix));
    if (!replacesCopy) for (const queue of queues) this.#checkSpace(queue);
    const reply = await new CopiedCommand(core, command, copies).send().catch((error: unknown) => {
      throw hasCode(error, 'access-denied') ? namingCopies(error, queues[0]!) : error;
    });
    for (const copy of copies) this.#spaceOf(copy.event.queue).add(copy);
    for (const queue of queues) this.#announce(queue);
    return reply;
  }

  /** Rejecting one workflow's sends leaves room for all other writes. */
  #checkSpace(queue: ByteString): void {
    const share = this.#spaceOf(queue).estimateBytes() / this.#quotaBytes;
    if (share < shares.warn) return;
    const copies = `the copies of events under ${toText(prefixOf(queue))}`;
    const remedy = `delete those that you do not need, or ${levelRemedy}`;
    if (share >= shares.reject) {
      const text = `cannot send-or-start, because ${copies} take half of the store's quota: ${remedy}`;
      throw new QuorateError('no-space', text);
    }
    const text = `${copies} take a sixteenth of the store's quota, and sends are rejected at half of it: ${remedy}`;
    warnOnce(text, this.#core.logger);
  }

  #spaceOf(queue: ByteString): CopySpace {
    if (!this.#spaces.has(queue)) {
      const recountBytes = this.#quotaBytes * shares.recount;
      this.#spaces.set(queue, new CopySpace(this.#core, prefixOf(queue), recountBytes));
    }
    return this.#spaces.get(queue)!;
  }

  #announce(queue: ByteString): void {
    // The window may have ended since the previous check.
    if (this.#core.executor.cluster.has('release-0.7')) return;
    warnOnce(
      `the send-or-start events of "${toText(queue)}" still end with their run, if it fails or does not read them; their copies stay under ${toText(prefixOf(queue))} for 30 days. To pass them on, ${levelRemedy}`,
      this.#core.logger,
    );
  }
}

function copiesFor(core: Core, { changes, blobs }: EventCommand<unknown>): Copy[] {
  const { puts = [], pushes = [], events = [] } = changes;
  const starts = new Map<string, Uint8Array>();
  // The first push of an id starts its run.
  for (const [at, { queue, id, ifExists }] of [...pushes.entries()].reverse())
    if (ifExists === 'replace-finished') starts.set(`${queue}/${id}`, blobs[puts.length + at]!);
  return events.flatMap((event, position) => {
    const start = starts.get(`${event.queue}/${event.id}`);
    return start === undefined ? [] : { event: tagged(core, event), start, position };
  });
}

/** The store does not say which key it has denied, and the caller does not know of the copies. */
function namingCopies(cause: unknown, queue: ByteString): QuorateError {
  const text = `permission denied: until release 0.7 is active, send-or-start also writes a copy of each event. Grant this user's role readwrite on the prefix ${toText(prefixOf(queue))}, besides the keys and queues that it writes, or upgrade the servers`;
  return new QuorateError('access-denied', text, { cause, maybeApplied: mayBeApplied(cause) });
}
