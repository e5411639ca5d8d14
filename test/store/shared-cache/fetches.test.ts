/** The messages that fetch many values from their writer. */
import { expect, it } from 'vitest';
import type { Mailbox } from '../../../src/store/shared-cache/mailbox.ts';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import type { Store } from '../../../src/store.ts';
import { forever, numbers } from '../support/rig.ts';
import { caches } from './caches.ts';

type Sent = Parameters<Mailbox['send']>;

const stateOf = (store: Store) => openCache(store.core, 'c', {});

/** Records a process's messages. `change` may return other bytes, or `'lost'`. */
function tap(store: Store, change: (...sent: Sent) => Uint8Array | 'lost' | undefined) {
  const { mailbox } = stateOf(store).peers;
  const send = mailbox.send.bind(mailbox);
  const sent: { type: string; bytes: number }[] = [];
  mailbox.send = async (to, message, given) => {
    const bytes = change(to, message, given) ?? given;
    sent.push({ type: message.type, bytes: given?.length ?? 0 });
    return bytes === 'lost' || send(to, message, bytes);
  };
  return { sent, types: () => sent.map(({ type }) => type) };
}
const unchanged = () => undefined;

/** `there` has fetched once from `here`, which has these other values. */
async function holding(values: readonly string[]) {
  const t = caches();
  const keys = values.map((_, at) => `${at}`);
  await t.here.setMany(values.map((value, at) => ({ key: keys[at]!, value, tags: ['x'] })));
  await t.here.set('first', '');
  await t.there.get('first');
  return { ...t, keys };
}

it('a page costs one request and one reply, which also names the evicted values', async () => {
  const values = numbers(100).map((at) => 'é'.repeat(at));
  const { store, other, there, keys, within } = await holding(values);
  const { entries } = stateOf(store);
  entries.drop(entries.latest('7')!.writeId);
  const [writer, reader] = [tap(store, unchanged), tap(other, unchanged)];
  expect(await within(20, there.getMany(keys))).toEqual(values.with(7, undefined!));
  expect([reader.types(), writer.types()]).toEqual([['ask-many'], ['values']]);
  const { value } = stateOf(other).entries.latest('99')!;
  expect(value.buffer.byteLength).toBe(value.length);
});

it('no reply exceeds 128 KiB, whatever the sizes of the values', async () => {
  const values = [1, 50_000, 50_000, 50_000, 200_000, 1].map((length) => 'v'.repeat(length));
  const { store, there, keys } = await holding(values);
  const writer = tap(store, unchanged);
  expect(await there.getMany(keys)).toEqual(values);
  expect(writer.types()).toEqual(['values', 'values', 'value', 'part', 'values']);
  expect(Math.max(...writer.sent.map(({ bytes }) => bytes))).toBe(2 ** 17);
});

it('a value whose set() awaits its reply holds up no other', async () => {
  const { here, there, keys, inject, pass } = await holding(['a', 'b']);
  inject('cache-write', (send) => send().then(forever));
  here.set('0', 'pending').catch(() => {});
  await pass(20);
  expect(await there.getMany(keys)).toEqual([undefined, 'b']);
});

it.each([
  ['lost', 'lost', [undefined, undefined]],
  ['cut short', Uint8Array.of(97), ['a', undefined]],
] as const)('a reply that is %s causes misses, and later fetches work', async (_, fate, found) => {
  const { store, there, keys, pass } = await holding(['a', 'b']);
  let faults = 1;
  tap(store, () => (faults-- > 0 ? fate : undefined));
  expect(await there.getMany(keys)).toEqual(found);
  await pass(1_000);
  // After a silence, the first get only probes the writer.
  await there.getMany(keys);
  await pass(20);
  expect(await there.getMany(keys)).toEqual(['a', 'b']);
});
