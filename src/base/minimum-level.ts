/** The errors for releases and levels that this release does not run beside. */
import { QuorateError } from './errors.ts';
import { minimumLevel, oldestPeerRelease, releaseNumber } from './features.ts';

const oldest = releaseNumber(oldestPeerRelease);

/** @param who such as `member 3` */
export function olderReleaseError(who: string): QuorateError {
  const text = `${who} runs a Quorate release before ${oldest}, which cannot run beside this one: upgrade every process to ${oldest} first, or stop them all and then start the new release`;
  return new QuorateError('version-mismatch', text, { details: { isTooOld: true } });
}

export function lowLevelError(): QuorateError {
  const text = `the cluster's release level is below ${releaseNumber(minimumLevel)}, which is too old for a rolling upgrade: run \`quorate finalize --release\` with Quorate ${oldest}, and deploy again. That needs every member to be online, or removed`;
  return new QuorateError('version-mismatch', text, { details: { isTooOld: true } });
}

/** Whether the error is one of these two, which end when the cluster is upgraded. */
export function isTooOld({ details }: QuorateError): boolean {
  return details.isTooOld === true;
}
