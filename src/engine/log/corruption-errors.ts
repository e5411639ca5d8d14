/** The errors reported for a corrupt log. */
import { QuorateError } from '../../base/errors.ts';

/** Data that was proven durable no longer matches what was written. */
export function corruptLogError(path: string, offset: number, what: string): QuorateError {
  return new QuorateError('log-damaged', `${path} is corrupt at byte ${offset}: ${what}`, {
    details: { path, offset },
  });
}

/** The newest votes are lost: without them this member could vote twice in a term. */
export function corruptVoteError(what: string): QuorateError {
  return new QuorateError('vote-damaged', `the vote file is corrupt: ${what}`, {
    details: { path: 'vote' },
  });
}
