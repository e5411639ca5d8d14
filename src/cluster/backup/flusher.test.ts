import { expect, vi } from 'vitest';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { down, type Rig, test } from '../../../test/cluster/unit/rig.ts';
import { QuorateError } from '../../base/errors.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Archiver } from '../../member/archive/archiver.ts';
import { decodeRequest, type FlushProgress, type FlushRequest } from '../messages.ts';
import { requestFlush } from './flush-client.ts';
import { Flusher } from './flusher.ts';

function flushing(rig: Rig) {
  const fake = new FakeMember(rig);
  const archiver = fake.control.archiver({ archive: rig.archive(), retentionMs: 1e9 });
  const flush = vi.spyOn(archiver, 'flush');
  const current = vi.fn((): Archiver | undefined => archiver);
  return { fake, flush, current, flusher: new Flusher(rig.ports, fake.control, current) };
}

test('requests during a run share the next one, which starts with a barrier', async (rig) => {
  const { flusher, flush, fake } = flushing(rig);
  flush.mockImplementation(() => rig.pass(100).then(() => []));
  const times = [undefined, undefined, 'foreign:1'].map((ticket) =>
    rig.timed(flusher.answer(ticket)),
  );
  expect(await Promise.all(times)).toEqual([100, 200, 200]);
  expect(fake.barrier.mock.calls.map(([group]) => group)).toEqual([0, 1, 0, 1]);
  expect(flush).toHaveBeenLastCalledWith(expect.anything(), false);
});

test('a slow run is awaited with a ticket', async (rig) => {
  const { flusher, flush } = flushing(rig);
  flush.mockImplementation(() => rig.pass(1_500).then(() => []));
  const send = vi.fn(async (bytes: Uint8Array) =>
    encodeJson(await flusher.answer((decodeRequest(bytes.subarray(1)) as FlushRequest).ticket)),
  );
  expect([await requestFlush(send, rig.stop), rig.elapsedMs, send.mock.calls.length]).toEqual([
    true,
    1_500,
    3,
  ]);
  rig.stop.fire(undefined);
  await fails(
    requestFlush(send, rig.stop),
    'timeout: the upload to the bucket is not complete: it is still in progress',
  );
});

test('the caller learns of a failure, or that there is no bucket', async (rig) => {
  const given = (progress: FlushProgress) =>
    requestFlush(async () => encodeJson(progress), rig.stop);
  expect(await given({ lacksBucket: true })).toBe(false);
  await fails(given({ ticket: 't', failure: 'down' }), 'timeout: …not complete: down');
});

test('a response says why the upload fails', async (rig) => {
  const { flusher, current, fake } = flushing(rig);
  current.mockReturnValue(undefined);
  expect((await flusher.answer(undefined)).failure).toBe(
    "the cluster's record has not been read yet",
  );
  current.mockReset();
  rig.on('', down);
  expect((await flusher.answer(undefined)).failure).toMatch(/down$/);
  const answering = fails(flusher.answer(undefined), 'closed');
  await fake.close();
  expect(await rig.timed(answering)).toBe(0);
});

test('requests that can wait get 100,000 runs at once, then two a second, and delay no other', async (rig) => {
  const { fake } = flushing(rig);
  // Spies would keep every call.
  let runs = 0;
  const archiver = { flush: async () => void runs++ } as unknown as Archiver;
  fake.control.awaitWrites = async () => {};
  const paced = new Flusher(rig.ports, fake.control, () => archiver);
  const fromMs = rig.elapsedMs;
  while (runs < 100_000) await paced.answer(undefined, true);
  expect(rig.elapsedMs).toBe(fromMs);
  const waiting = [1, 2].map(() => rig.timed(paced.answer(undefined, true)));
  expect([await Promise.all(waiting), runs]).toEqual([[500, 500], 100_001]);
  expect(await rig.timed(paced.answer(undefined))).toBe(0);
  await rig.pass(1_000);
  const times = [];
  for (const _ of [1, 2, 3]) times.push(await rig.timed(paced.answer(undefined, true)));
  expect(times).toEqual([0, 0, 500]);
});

test('a member that has stepped in logs that it cannot ask the coordinator, and uploads', async (rig) => {
  const { flusher, flush, fake } = flushing(rig);
  flush.mockImplementation(() => rig.pass(1_000).then(() => []));
  const { ticket } = await flusher.answer(undefined);
  vi.spyOn(fake.control, 'leads', 'get').mockReturnValue(false);
  const ask = () => Promise.reject(new Error('no leader'));
  expect(await flusher.route({ type: 'flush', ticket }, ask, { isHealthy: true })).toEqual({});
  expect(rig.lines.join()).toContain('debug: could not ask the coordinator for an upload');
});

test('a request follows the new coordinator at once, and reports no failure', async (rig) => {
  const { flusher, flush, fake } = flushing(rig);
  flush.mockImplementation(async () => {
    vi.spyOn(fake.control, 'leads', 'get').mockReturnValue(false);
    throw new QuorateError('aborted', 'the backup was stopped');
  });
  const ask = vi.fn(async () => ({}));
  const send = async (bytes: Uint8Array) => {
    const request = decodeRequest(bytes.subarray(1)) as FlushRequest;
    return encodeJson(await flusher.route(request, ask, { isHealthy: true }));
  };
  expect(await requestFlush(send, rig.stop)).toBe(true);
  expect([flush.mock.calls.length, ask.mock.calls.length]).toEqual([1, 1]);
});

test('neither a stopped run nor an earlier failure makes a slow run look as if it failed', async (rig) => {
  const { flusher, flush } = flushing(rig);
  flush.mockImplementation(() => rig.pass(2_000).then(() => []));
  flush.mockRejectedValueOnce(new Error('down'));
  const { ticket, failure } = await flusher.answer(undefined);
  expect([failure, (await flusher.answer(ticket)).failure]).toEqual(['down', undefined]);
  await rig.pass(2_000);
  flush.mockRejectedValueOnce(new QuorateError('aborted', 'the backup was stopped'));
  expect(await flusher.answer(undefined)).toEqual({ ticket: expect.any(String) });
});

test("a member's own failure does not end a request that the coordinator is working on", async (rig) => {
  const { flusher, flush, fake } = flushing(rig);
  flush.mockRejectedValue(new Error('down'));
  const { ticket } = await flusher.answer(undefined);
  vi.spyOn(fake.control, 'leads', 'get').mockReturnValue(false);
  const beside = (theirs: FlushProgress) =>
    flusher.route({ type: 'flush', ticket }, async () => theirs, { isHealthy: true });
  expect((await beside({ ticket: 't' })).failure).toBeUndefined();
  expect((await beside({ ticket: 't', failure: 'too' })).failure).toBe('down');
});
