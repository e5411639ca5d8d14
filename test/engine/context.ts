/** The context that engine components share, with a log on a {@link DiskModel} and no links. */
import { SeededRandom } from '../../src/base/seeded-random.ts';
import { Context } from '../../src/engine/context.ts';
import { Peers } from '../../src/engine/peers/peers.ts';
import { engineDefaults } from '../../src/engine/settings.ts';
import type { DiskModel } from './disk-model.ts';
import { identity, opened } from './log-harness.ts';

export function contextOf(model: DiskModel): Context {
  const { log, disk } = opened(model);
  const { memberId: self, clusterId, incarnation } = identity;
  const random = new SeededRandom(1);
  const settings = engineDefaults;
  const wake = (): void => {};
  const facts = { self, clusterId, settings, random, disk, log, repair: false, wake };
  const context = new Context(facts);
  context.peers = new Peers({
    self: { clusterId, member: self, incarnation, features: [], mac: undefined },
    settings: settings.peers,
    random,
    handler: {
      call: () => {},
      peerUp: () => {},
      peerDown: () => {},
      dropped: () => {},
      refused: () => {},
    },
  });
  return context;
}
