/** Collects the process warnings of a test. */
import { onTestFinished, vi } from 'vitest';
import { forgetWarnings } from '../../src/base/warnings.ts';

/** The returned array grows until the test ends. */
export function captureWarnings(): string[] {
  const messages: string[] = [];
  forgetWarnings();
  const spy = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((message) => void messages.push(String(message)));
  onTestFinished(() => spy.mockRestore());
  return messages;
}
