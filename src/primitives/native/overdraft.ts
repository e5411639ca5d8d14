/**
 * Bounds what one user adds to a full store. Receipts (saved batch results) and sessions need no
 * permission, and are written even when the store is full, because workers need them to drain their
 * queues. Changing a number here needs a new cluster feature.
 */
import { QuorateError } from '../../base/errors.ts';
import { type ByteString, fromText } from '../byte-string.ts';
import { openSession } from '../lock.ts';
import { sizeOf } from './entry-budget.ts';
import type { MachineView } from './machine-view.ts';
import { isWireError, type WireCall } from './protocol.ts';
import type { Receipt } from './receipts.ts';

const overdraftBytesMax = 32 * 2 ** 20;
/** The size charged for a client or a session, in addition to its results. */
const overheadBytes = 1_024;

const keyOf = (view: MachineView): ByteString => `#overdraft/${fromText(view.user)}`;
const isLimited = (view: MachineView): boolean => !view.isRoot && view.has('bounded-overdraft');

/** Call it before a new batch runs. @throws QuorateError `no-space` */
export function checkOverdraft(view: MachineView): void {
  if (!isLimited(view)) return;
  const bytes = view.records.get<number>(keyOf(view));
  if (bytes === undefined) return;
  if (!view.isFull) view.records.delete(keyOf(view));
  else if (bytes > overdraftBytesMax) {
    const text = `the store is full, and user "${view.user}" has sent too many requests since: free space as root, or raise the quota`;
    throw new QuorateError('no-space', text);
  }
}

/**
 * Adds a batch that has run to the user's total. `next` and `previous` are the client's saved
 * results after and before it.
 */
export function addOverdraft(
  view: MachineView,
  batch: { readonly client: ByteString; readonly calls: readonly WireCall[] },
  previous: Receipt | undefined,
  next: Receipt,
): void {
  if (!view.isFull || !isLimited(view)) return;
  const sessions = next.results.filter(
    (result, at) => batch.calls[at]![0] === openSession.name && !isWireError(result),
  );
  const before = previous === undefined ? -overheadBytes - batch.client.length : sizeOf(previous);
  const added = sizeOf(next) - before + sessions.length * overheadBytes;
  const key = keyOf(view);
  view.records.set(key, Math.max(0, (view.records.get<number>(key) ?? 0) + added));
}
