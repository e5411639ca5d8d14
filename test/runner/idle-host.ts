/** For tests that count work per turn: a slow test machine must not count as a busy host. */
import { onTestFinished, vi } from 'vitest';
import { SliceScheduler, slices } from '../../src/platform/process/slice-scheduler.ts';

/** Bulk jobs get one slice per turn until the test ends. */
export function assumeIdleHost(): void {
  const scheduler = new SliceScheduler(() => 0);
  const next = vi.spyOn(slices, 'next').mockImplementation(() => scheduler.next());
  onTestFinished(() => next.mockRestore());
}
