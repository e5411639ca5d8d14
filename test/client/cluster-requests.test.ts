/** Which of an operator's requests are sent again after a lost response. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import { encodeJson } from '../../src/base/json-bytes.ts';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import { Client } from '../../src/client/client.ts';
import { type ClientPorts, Connection } from '../../src/client/connection.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { ManualClock } from '../../src/store/backends/manual-clock.ts';
import { RemoteBackend } from '../../src/store/backends/remote-backend.ts';

it.each([
  [{ type: 'status' }, 2, { members: [] }],
  [{ type: 'promote', member: 1 }, 1, { code: 'timeout', maybeApplied: true }],
] as const)('%j is sent %i times if one attempt times out', async (request, sent, outcome) => {
  const call = vi
    .spyOn(Connection.prototype, 'call')
    .mockRejectedValueOnce(new QuorateError('timeout', 'no response', { maybeApplied: true }))
    .mockResolvedValue(encodeJson({ members: [] }));
  onTestFinished(() => call.mockRestore());
  const ports = { clock: new ManualClock(0), random: new SeededRandom(1), logger };
  const client = new Client(ports as unknown as ClientPorts, { endpoints: ['127.0.0.1:1'] });
  const settled = new RemoteBackend({ ...ports, client }).cluster(request).catch((error) => error);
  await ports.clock.advance(1_000);
  expect(await settled).toMatchObject(outcome);
  expect(call).toHaveBeenCalledTimes(sent);
});
