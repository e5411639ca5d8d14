/** The bounds on what waiting subscribers read ahead. */
import { expect, it } from 'vitest';
import { CancelController } from '../../base/cancel-signal.ts';
import {
  HeldPages,
  messageOverheadBytes,
  ReadAhead,
  readAheadBytesMax,
  readAheadMessagesMax,
  storeReadAheadBytesMax,
} from './read-ahead.ts';

const retention = { count: 10_000, ageMs: 3_600_000, bytes: 2 ** 25 };
const body = new Uint8Array(readAheadBytesMax / 4);

/** The number of pages that an up-to-date subscriber reads before it must stop waiting. */
async function fill(
  held: HeldPages,
  stop: CancelController,
  bodiesAt: (at: number) => Uint8Array[],
) {
  let reads = 0;
  const read = async () => ({
    after: 0,
    bodies: bodiesAt(reads++),
    retention,
    isPastBacklog: true,
  });
  const pages = new ReadAhead(read, held, stop);
  pages.isCatchingUp = false;
  await new Promise<void>((resolve) => pages.pause(resolve));
  return reads;
}

it('bounds the number of messages', async () => {
  const empty = Array.from({ length: readAheadMessagesMax / 10 }, () => new Uint8Array());
  expect(await fill(new HeldPages(), new CancelController(), () => [...empty])).toBe(10);
});

it('counts a shared page once, and releases it when the subscribers stop', async () => {
  const [held, stop] = [new HeldPages(), new CancelController()];
  const pages = [[body], [body], [body], [body]];
  for (let at = 0; at < 100; at++) expect(await fill(held, stop, (page) => pages[page]!)).toBe(4);
  expect(held.bytes).toBe(readAheadBytesMax + 4 * messageOverheadBytes);
  stop.fire(undefined);
  expect(held.bytes).toBe(0);
});

it('reads only one page ahead once the store holds too much', async () => {
  const [held, stop] = [new HeldPages(), new CancelController()];
  while (held.bytes < storeReadAheadBytesMax) await fill(held, stop, () => [body]);
  expect(await fill(held, stop, () => [body])).toBe(1);
});
