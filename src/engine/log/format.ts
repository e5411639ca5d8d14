/** Checks file format versions. A release reads its own format and all earlier ones. */
import { QuorateError } from '../../base/errors.ts';

/** The snapshot directory, relative to the member's data directory. */
export const snapshotDirectory = 'snapshots';

/** @throws QuorateError `format-too-new` */
export function checkFormat(path: string, format: number, newest: number): void {
  if (format <= newest) return;
  throw new QuorateError(
    'format-too-new',
    `${path} has format version ${format}, but this release supports only up to ${newest}: upgrade Quorate`,
    { details: { path, format, newest } },
  );
}
