/**
 * Marks a log as a rejected copy. Otherwise a supervisor would keep restarting the copy until the
 * original is down for a moment, and it would take over without the original's votes and entries.
 */
import { QuorateError } from '../../base/errors.ts';
import { logDirectory } from './segment-format.ts';

export const duplicateMarkName = 'duplicate';
export const duplicateMarkPath = `${logDirectory}/${duplicateMarkName}`;

export function markedAsDuplicate(name: string): QuorateError {
  const text =
    `this data directory was rejected as a copy of member ${name}: start with an empty directory ` +
    `and another name. To recover data from it, delete the file ${duplicateMarkPath}`;
  return new QuorateError('duplicate-member', text, { details: { path: duplicateMarkPath } });
}
