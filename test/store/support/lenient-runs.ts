/** Records the histories that release 0.8 allowed, which must still replay and finish. */
import { onTestFinished, vi } from 'vitest';
import { type OldBehaviour, releaseByBehaviour, releaseOf } from '../../../src/base/behaviours.ts';
import { type Features, latestRelease, type Release } from '../../../src/base/features.ts';
import { ClusterMode } from '../../../src/store/runtime/cluster-mode.ts';
import { History } from '../../../src/store/workflows/history.ts';
import { CallChecks } from '../../../src/store/workflows/mistakes.ts';
import { StepRecords } from '../../../src/store/workflows/step-records.ts';
import { featuresBefore } from '../../compat/features.ts';

/** Allows nested calls, and calls inside a lock, for the rest of the test. Returns a function that ends that. */
export function allowMisplacedCalls(): () => void {
  const spy = vi.spyOn(CallChecks.prototype, 'check').mockReturnValue(undefined);
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

/** Lets changed code go on, for the rest of the test. Returns a function that ends that. */
export function allowMismatches(): () => void {
  const spy = vi.spyOn(History.prototype, 'check').mockReturnValue();
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

/** As below level 0.9, where a result that cannot be stored fails its step. Lasts for the rest of the test. */
export function withoutExactResults(): void {
  const { has } = ClusterMode.prototype;
  const spy = vi.spyOn(ClusterMode.prototype, 'has').mockImplementation(function (
    this: ClusterMode,
    name,
  ) {
    return name !== 'exact-results' && has.call(this, name);
  });
  onTestFinished(() => spy.mockRestore());
}

/** As in a run that began before level 0.10, where a step may call `run.postpone()`. Lasts for the rest of the test. */
export function allowPostponeInSteps(): void {
  const spy = vi.spyOn(StepRecords.prototype, 'isFromOldRun', 'get').mockReturnValue(true);
  onTestFinished(() => spy.mockRestore());
}

/**
 * A store no longer serves below the minimum level, but holds what was stored there. This makes an old behaviour
 * the newest for the rest of the test, and returns the features that then lack it.
 */
export function featuresWithout(behaviour: OldBehaviour): Features {
  const levels = releaseByBehaviour as Map<OldBehaviour, Release>;
  const level = releaseOf(behaviour);
  levels.set(behaviour, latestRelease);
  onTestFinished(() => void levels.set(behaviour, level));
  return featuresBefore(latestRelease);
}
