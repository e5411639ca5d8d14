/** Members with many small groups, which quiesce soon after their last command. */
import {
  type Machine,
  type MemberOptions,
  type TestCluster,
  testCluster,
} from '../../src/index.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { bytes } from './journal.ts';

/** Counts its commands, whatever they are. */
export class Count implements Machine {
  applied = 0;

  apply(): { ok: true; value: number } {
    return { ok: true, value: ++this.applied };
  }

  snapshot(): Iterator<Uint8Array, void> {
    return [bytes(String(this.applied))].values();
  }

  restore() {
    return { chunk: () => {}, finish: () => {} };
  }
}

export function quietCluster(options: Partial<MemberOptions> = {}): Promise<TestCluster> {
  const settings = { quiesceAfterTicks: 20 };
  return testCluster({ options: { logger: silentLogger, tickMs: 50, settings, ...options } });
}
