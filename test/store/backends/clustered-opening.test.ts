/** A backend with the `cluster` option that cannot open reports why, and leaves no member running. */
import { expect, it } from 'vitest';
import type { Member } from '../../../src/member/member.ts';
import {
  type ClusteredInit,
  openClusteredBackend,
} from '../../../src/store/backends/embedded/clustered.ts';
import { ClusterWorld, secret, tuning } from '../../cluster/rigs/cluster-world.ts';

function open(world: ClusterWorld, serve: ClusteredInit['serve'], signal: AbortSignal) {
  return world.run(
    new Promise((resolve, reject) =>
      world.world.node('a').run((ports) => {
        const cluster = world.clusterOf('a', ports);
        const options = { dataDir: '', secret, signal, cluster, logger: world.loggerOf('a') };
        openClusteredBackend({ ports, options, tuning, serve }).then(resolve, reject);
      }),
    ),
  );
}

it('closes its member and throws, without logging an error, if the store cannot start on it', async () => {
  const world = new ClusterWorld();
  const error = new Error('cannot start');
  const members: Member[] = [];
  const serve = (member: Member) => {
    members.push(member);
    return Promise.reject(error);
  };
  await expect(open(world, serve, new AbortController().signal)).rejects.toBe(error);
  expect(members.map(({ isClosing }) => isClosing)).toEqual([true]);
  expect(world.lines.filter((line) => line.startsWith('error'))).toEqual([]);
});

it('creates no cluster if its signal has already fired', async () => {
  const world = new ClusterWorld();
  const signal = AbortSignal.abort();
  const serve = () => Promise.reject(new Error('served'));
  await expect(open(world, serve, signal)).rejects.toBe(signal.reason);
  expect(world.record).toBeUndefined();
});
