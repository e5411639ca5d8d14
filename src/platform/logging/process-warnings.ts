/** Reports API warnings as process warnings, which `--trace-warnings` traces to the call. */
import { setWarningHandler } from '../../base/warnings.ts';

/** Safe to call more than once. */
export function useProcessWarnings(): void {
  setWarningHandler((message) => process.emitWarning(message, 'QuorateWarning'));
}
