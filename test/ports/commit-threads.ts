import { onTestFinished } from 'vitest';
import { CallBoard } from '../../src/platform/io/call-board.ts';
import { ioThreadsOf, systemOn } from '../../src/platform/io/leave-pool.ts';
import * as system from '../../src/platform/io/system.ts';

/** Makes the stores that this test opens commit on an I/O thread, as those of a store's worker do. */
export function commitOnThreads(): void {
  const threads = ioThreadsOf(new CallBoard());
  const before = { ...system };
  system.replaceSystem({ ...before, commitThreads: systemOn(threads).commitThreads });
  onTestFinished(async () => {
    system.replaceSystem(before);
    await threads.data.close();
  });
}
