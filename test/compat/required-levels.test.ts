/** A call that needs a release's level is rejected below that level, and works from that very one. */
import { expect, it } from 'vitest';
import { type Release, releases } from '../../src/base/features.ts';
import { json, machine, type Store } from '../../src/store.ts';
import { rejects, rig } from '../store/support/rig.ts';
import { featuresBefore } from './features.ts';

const empty = machine({ state: { count: 0 }, commands: {}, queries: {} });

const calls: [name: string, level: Release, call: (store: Store) => Promise<unknown>][] = [
  ['machine()', 'release-0.4', (store) => store.machine('m', empty)],
  ['deleteMachine()', 'release-0.4', (store) => store.deleteMachine('m')],
  ['a shared cache', 'release-0.6', (store) => store.sharedCache('c').get('key')],
  [
    'a stored schedule',
    'release-0.6',
    (store) =>
      store
        .queue('s', json(), { schedules: true })
        .schedules.put('id', null, { cron: '0 0 * * *' }),
  ],
  ['version', 'release-0.6', (store) => store.queue('v', json(), { version: 1 }).push(null)],
  ['backoff', 'release-0.6', (store) => store.queue('b', json(), { backoff: 'fixed' }).push(null)],
];

function storeBefore(release: Release | undefined) {
  const t = rig();
  if (release !== undefined) t.cluster.memory.features = featuresBefore(release);
  return t;
}

it.each(calls)('%s needs %s', async (_, level, call) => {
  const below = storeBefore(level);
  const error = await rejects(below.within(5_000, call(below.store)), 'native-store-required');
  expect(error.details).toEqual({ feature: level });
  const at = storeBefore(releases[releases.indexOf(level) + 1]);
  await at.within(5_000, call(at.store));
});
