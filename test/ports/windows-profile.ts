/** Gives the platform code Windows' rules for files until the test ends. */
import { onTestFinished } from 'vitest';
import { type SystemProfile, systemProfile } from '../../src/platform/process/system-profile.ts';

export function useWindowsProfile(changes: Partial<SystemProfile> = {}): void {
  const own = { ...systemProfile() };
  Object.assign(systemProfile(), systemProfile('win32'), changes);
  onTestFinished(() => void Object.assign(systemProfile(), own));
}
