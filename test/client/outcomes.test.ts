/** When a client retries, and that each transport keeps `maybeApplied` true once a request may have run. */
import { expect, it } from 'vitest';
import { type ErrorCode, QuorateError } from '../../src/base/errors.ts';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import type { ClientPorts, Connection } from '../../src/client/connection.ts';
import { Request } from '../../src/client/requests.ts';
import { statusOfError } from '../../src/etcd/errors.ts';
import { keepDoubt } from '../../src/server/services/store.ts';
import { codedError } from '../../src/store/backends/etcd/etcd-errors.ts';
import { ManualClock } from '../../src/store/backends/memory/manual-clock.ts';

const failure = (code: ErrorCode, maybeApplied: boolean) =>
  new QuorateError(code, `injected ${code}`, { maybeApplied });

it.each([true, false])(
  'a call whose retry is rejected reports maybeApplied only if its first attempt may have been applied (%s)',
  async (wasSent) => {
    const clock = new ManualClock(0);
    const failures = [failure('connection-lost', wasSent), failure('entry-too-large', false)];
    const connection = { endpointCount: 3, call: () => Promise.reject(failures.shift()) };
    const ports = { clock, random: new SeededRandom(1) };
    const request = new Request(
      ports as unknown as ClientPorts,
      connection as unknown as Connection,
      1_000,
    );
    const call = { group: 'g', bytes: Uint8Array.of(), session: {} as never };
    const error = request.request('propose', call).catch((thrown: unknown) => thrown);
    await clock.advance(100);
    expect(await error).toMatchObject({ code: 'entry-too-large', maybeApplied: wasSent });
  },
);

it.each(['message-too-large', 'no-space', 'too-many-requests', 'leader-changed'] as const)(
  'preserves maybeApplied on a %s error through gRPC',
  async (code) => {
    const thrown = await Promise.reject(failure(code, true)).catch(keepDoubt).catch(statusOfError);
    expect(codedError(thrown).maybeApplied).toBe(true);
  },
);

it.each([
  [false, 5, 'response'],
  [true, 2, 'response'],
  [true, 3, 'unknown-member'],
])(
  'retries an unknown-member error, but at most once per endpoint if the request names a member (%s, %i errors)',
  async (namesMember, times, outcome) => {
    const clock = new ManualClock(0);
    let left = times;
    const call = () =>
      left-- > 0 ? Promise.reject(failure('unknown-member', false)) : Promise.resolve('response');
    const ports = { clock, random: new SeededRandom(1) };
    const request = new Request(
      ports as unknown as ClientPorts,
      { endpointCount: 3, call } as unknown as Connection,
      1_000,
    );
    const result = request
      .request('operator', { group: '', bytes: Uint8Array.of() }, namesMember)
      .catch(({ code }) => code);
    await clock.advance(900);
    expect(await result).toBe(outcome);
  },
);
