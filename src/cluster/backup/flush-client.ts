/** The caller's side of a flush. flusher.ts responds. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { decodeMessage, encodeRequest, type FlushProgress } from '../messages.ts';

/**
 * Resolves once every acknowledged write is in the bucket; to false if the cluster has no bucket.
 * @param send passes a request about roles to a member
 * @throws QuorateError `timeout` if the upload is failing, which is worth another attempt
 */
export async function requestFlush(
  send: (request: Uint8Array) => Promise<Uint8Array>,
  signal: CancelSignal,
  canWait = false,
): Promise<boolean> {
  for (let ticket: string | undefined; ;) {
    const progress = decodeMessage<FlushProgress>(
      await send(encodeRequest({ type: 'flush', ticket, canWait: canWait || undefined })),
    );
    ticket = progress.ticket;
    if (ticket === undefined) return progress.lacksBucket !== true;
    if (progress.failure === undefined && !signal.aborted) continue;
    const reason = progress.failure ?? 'it is still in progress';
    throw new QuorateError('timeout', `the upload to the bucket is not complete: ${reason}`);
  }
}
