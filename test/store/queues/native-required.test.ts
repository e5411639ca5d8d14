/** The errors of queue calls that plain etcd cannot serve. */
import { expect, it } from 'vitest';
import { rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

it.each<[string, (queue: ReturnType<typeof rig>['queue']) => unknown]>([
  ['get() on a queue', (queue) => queue.get('a')],
  ['list() on a queue', (queue) => all(queue.list('waiting'))],
  ['result()', (queue) => queue.result('a')],
  ['cancel()', (queue) => queue.cancel('a')],
  ['purge()', (queue) => queue.purge('waiting')],
  ['send()', (queue) => queue.send('a', 'event', 1)],
  ['the queue setting `paused`', (queue) => queue.pause()],
  ['the retry option `from`', (queue) => queue.retry('a', { from: 's' })],
  ['the push option `id`', (queue) => queue.push(1, { id: 'a' })],
  ['the push option `ifExists`', (queue) => queue.push(1, { id: 'a', ifExists: 'replace' })],
  ['the push option `priority`', (queue) => queue.push(1, { priority: 1 })],
  ['the push option `group`', (queue) => queue.push(1, { group: 'g' })],
])('using %s on plain etcd fails with an error that names it', async (feature, use) => {
  const { queue } = rig('optimistic');
  const error = await rejects(() => use(queue), 'native-store-required', `use ${feature} on`);
  expect(error.details).toMatchObject({ feature });
});
