/** Streams a backup from the worker thread, one chunk per call. */
import { whenFired } from '../../../base/cancel-signal.ts';
import type { Backend } from '../backend.ts';
import type { MainChannel, WorkerChannel } from './protocol.ts';

export async function* proxyBackup(channel: MainChannel): AsyncGenerator<Uint8Array, void> {
  const id = channel.nextId();
  await channel.call('startBackup', id);
  try {
    for (;;) {
      const chunk = await channel.call('readBackup', id);
      if (chunk === undefined) return;
      yield chunk;
    }
  } finally {
    await channel.call('endBackup', id);
  }
}

export function serveBackups(channel: WorkerChannel, backend: Backend): void {
  const running = new Map<number, AsyncIterator<Uint8Array>>();
  whenFired([channel.ended], () => {
    for (const chunks of running.values())
      chunks.return?.().catch((err) => backend.logger.debug({ err }, 'could not end a backup'));
  });
  channel.serve({
    startBackup: (id) => {
      running.set(id, backend.backup()[Symbol.asyncIterator]());
    },
    readBackup: async (id) => (await running.get(id)!.next()).value,
    endBackup: async (id) => {
      const chunks = running.get(id)!;
      running.delete(id);
      await chunks.return?.();
    },
  });
}
