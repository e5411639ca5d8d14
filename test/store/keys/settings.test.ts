/** Settings: their initial value, and the order of updates that race with each other. */
import * as v from 'valibot';
import { expect, it, vi } from 'vitest';
import { historyGone } from '../../../src/store/backends/kv-backend.ts';
import { text } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

it.each([undefined, {}])('requires an initial value when the options are %j', async (options) => {
  const open = () => rig().store.setting('mode', text, options as never);
  await rejects(open, 'invalid-config', 'mode needs an `initial`');
});

it.each([null, undefined, 1])('accepts the initial value %s without a warning', async (initial) => {
  const t = rig();
  const setting = await t.store.setting('s', v.number(), { initial: initial as number });
  expect([setting.value, t.logged()]).toEqual([initial, []]);
});

it('reads a setting once, and does not decode its own write again when the watch reports it', async () => {
  const t = rig();
  const decode = vi.fn(text.decode);
  const setting = await t.store.setting('s', { ...text, decode }, { initial: '' });
  t.inject('write', (send) => send().finally(() => t.sleep(10)));
  await t.within(100, setting.set('a'));
  expect([setting.value, t.sent('range'), decode.mock.calls.length]).toEqual(['a', 1, 1]);
});

it('keeps the newer value when an older one takes longer to decode', async () => {
  const t = rig();
  const decode = async (stored: Uint8Array) => {
    const value = await text.decode(stored);
    if (value === 'old') await t.sleep(50);
    return value;
  };
  const setting = await t.store.setting('s', { ...text, decode }, { initial: '' });
  setting.onChange((value) => t.seen.push(value));
  const old = setting.set('old');
  await t.pass(10);
  await setting.set('new');
  await t.within(100, old);
  expect([setting.value, t.seen]).toEqual(['new', ['new']]);
});

it('keeps a value that was set while the setting was catching up after a compaction', async () => {
  const t = rig();
  const watch = vi.spyOn(t.store.core.client.backend, 'watch');
  const setting = await t.store.setting('s', text, { initial: 'old' });
  setting.onChange((value) => t.seen.push(value));
  await t.pass(0);
  t.inject('range', (send) => send().finally(() => setting.set('new')));
  watch.mock.lastCall![1].ended(historyGone(1));
  await t.pass(2_000);
  expect([setting.value, t.seen]).toEqual(['new', ['new']]);
});

it('does not call listeners for a set() that ends after close()', async () => {
  const t = rig();
  const setting = await t.store.setting('s', text, { initial: '' });
  setting.onChange((value) => t.seen.push(value));
  const set = setting.set('a');
  setting.close();
  await set;
  expect([setting.value, t.seen]).toEqual(['a', []]);
});
