/** The simulated gossip network of src/lab, with the RE2 pattern matcher that real members use. */
import { GossipWorld as World, type WorldOptions } from '../../src/lab/gossip-world.ts';
import { re2Patterns } from '../../src/platform/re2-patterns.ts';

export type { WorldMember } from '../../src/lab/gossip-world.ts';

export class GossipWorld extends World {
  constructor(options: Omit<WorldOptions, 'patterns'>) {
    super({ ...options, patterns: re2Patterns });
  }
}
