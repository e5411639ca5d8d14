/** Streams a backup from the backend, with the store's timeouts, cancellation and shutdown. */

import { Deadline } from '../backends/calls/deadline.ts';
import type { Core } from './core.ts';
import { readBarrier } from './health.ts';
import type { CallOptions } from './options.ts';

/** A server builds its entire snapshot before it sends the first chunk. */
const chunkTimeoutMsDefault = 120_000;

export async function* backupOf(
  { client, logger }: Core,
  options: CallOptions,
): AsyncGenerator<Uint8Array, void> {
  const { backend } = client;
  const { signal, timeoutMs = chunkTimeoutMsDefault } = options;
  backend.checkConnected();
  await client.retry(options, (limits) => readBarrier(backend, limits));
  const chunks = backend.backup()[Symbol.asyncIterator]();
  try {
    for (;;) {
      const deadline = new Deadline(client, { signal, timeoutMs });
      const next = await deadline.for(chunks.next()).finally(() => deadline.end());
      if (next.done) return;
      yield next.value;
    }
  } finally {
    // Not awaited, because `return()` waits for a pending `next()`, which may have timed out.
    chunks.return?.().catch((err: unknown) => logger.debug({ err }, 'could not end a backup'));
  }
}
