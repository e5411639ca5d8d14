/** Responds to calls that other members make to the application on a group's leader. */
import { QuorateError } from '../../base/errors.ts';
import type { CallResult } from '../../engine/peers/calls.ts';

/** Converts the application's response to a `CallResult`, giving every error a code. */
export function resultOf(
  answered: Promise<Uint8Array> | undefined,
  done: (result: CallResult) => void,
): void {
  (answered ?? Promise.reject(unopened)).then(
    (value) => done({ ok: true, value }),
    (error: unknown) => {
      const coded =
        error instanceof QuorateError
          ? error
          : new QuorateError('peer-failed', String(error), { cause: error, maybeApplied: true });
      done({ ok: false, error: coded });
    },
  );
}

const unopened = new QuorateError('unknown-group', 'the group is not open on this member');
