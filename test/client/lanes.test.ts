/** A store's lease renewals and command batches never queue behind its other calls. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { CancelController } from '../../src/base/cancel-signal.ts';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import { Client } from '../../src/client/client.ts';
import type { ClientPorts } from '../../src/client/connection.ts';
import { Peers } from '../../src/engine/peers/peers.ts';
import { rangeRequest } from '../../src/mvcc/make-request.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { messageKinds } from '../../src/primitives/native/protocol.ts';
import { ManualClock } from '../../src/store/backends/memory/manual-clock.ts';
import { RemoteBackend } from '../../src/store/backends/remote-backend.ts';
import { storeRequestKinds } from '../../src/store/backends/store-calls.ts';

/** A connection to a member that never responds. */
function stalled() {
  const kinds: unknown[] = [];
  const spies = [
    vi.spyOn(Peers.prototype, 'dialAddress').mockReturnValue(1),
    vi.spyOn(Peers.prototype, 'callLink').mockImplementation((_, { payload }) => {
      kinds.push(payload[1]);
    }),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  const ports = { clock: new ManualClock(0), random: new SeededRandom(1), logger };
  const client = new Client(ports as unknown as ClientPorts, { endpoints: ['127.0.0.1:1'] });
  const limits = { signal: new CancelController(), timeoutMs: 1_000 };
  return { kinds, limits, clock: ports.clock, backend: new RemoteBackend({ ...ports, client }) };
}

it('sends lease renewals and command batches even if other calls fill the request queue', async () => {
  const { kinds, limits, clock, backend } = stalled();
  const read = () =>
    backend.call('range', rangeRequest('key'), { ...limits, signal: new CancelController() });
  for (let left = 10_000; left > 0; left--) void read();
  await expect(read()).rejects.toMatchObject({ code: 'over-quota' });
  void backend.call('keepLease', 1n, limits);
  void backend.native(Uint8Array.of(messageKinds.commands), limits);
  await clock.settle();
  expect(kinds.slice(200)).toEqual([storeRequestKinds.keepLease, storeRequestKinds.native]);
});

it('hundreds of long polls do not block a read', async () => {
  const { kinds, limits, clock, backend } = stalled();
  for (let left = 300; left > 0; left--)
    void backend.native(Uint8Array.of(messageKinds.poll), limits);
  void backend.call('range', rangeRequest('key'), limits);
  await clock.settle();
  expect(kinds).toContain(storeRequestKinds.range);
});
