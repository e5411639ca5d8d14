/** Which of an operator's requests are sent again after a lost response. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import { encodeJson } from '../../src/base/json-bytes.ts';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import { Client } from '../../src/client/client.ts';
import { type ClientPorts, Connection } from '../../src/client/connection.ts';
import { operateMembers } from '../../src/operator/operator.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { ManualClock } from '../../src/store/backends/memory/manual-clock.ts';

/** An operator of a member that responds only after ten seconds. */
function paused(timeoutMs: number, requestTimeoutMs = 5_000) {
  const clock = new ManualClock(0);
  const call = vi.spyOn(Connection.prototype, 'call').mockImplementation(async (_, sent) => {
    const waitMs = Math.min(sent.timeoutMs, Math.max(0, 10_000 - clock.monotonicMs()));
    await new Promise<void>((resolve) => clock.after(waitMs, resolve));
    if (clock.monotonicMs() >= 10_000) return encodeJson({ members: [] });
    throw new QuorateError('timeout', 'no response', { maybeApplied: true });
  });
  onTestFinished(() => call.mockRestore());
  const ports = { clock, random: new SeededRandom(1), logger };
  const client = new Client(ports as unknown as ClientPorts, {
    endpoints: ['127.0.0.1:1'],
    requestTimeoutMs,
  });
  return { clock, call, operator: operateMembers(ports, client, { instance: 'a', timeoutMs }) };
}

it.each([
  [60_000, []],
  [8_000, { code: 'timeout', maybeApplied: false }],
])('a status request is repeated until a timeout of %i ms', async (timeoutMs, outcome) => {
  const { clock, operator } = paused(timeoutMs);
  const settled = operator.members().catch((error) => error);
  await clock.advance(15_000);
  expect(await settled).toMatchObject(outcome);
});

it("a shorter timeout does not cut the client's own", async () => {
  const { clock, operator } = paused(8_000, 60_000);
  const settled = operator.members().catch((error) => error);
  await clock.advance(15_000);
  expect(await settled).toEqual([]);
});

it('a membership change waits for a slow member', async () => {
  const { clock, operator } = paused(60_000);
  const settled = operator.add('127.0.0.1:2', { learner: true }).catch((error) => error);
  await clock.advance(15_000);
  expect(await settled).toBeUndefined();
});

it('a membership change is not repeated', async () => {
  const { clock, call, operator } = paused(12_000);
  const settled = operator.add('127.0.0.1:2', { learner: true }).catch((error) => error);
  await clock.advance(15_000);
  expect(await settled).toMatchObject({ code: 'timeout', maybeApplied: true });
  expect(call).toHaveBeenCalledTimes(1);
});
