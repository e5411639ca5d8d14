/** What a closing member logs if it could not leave: why, and what to do with its directory. */
import { hasCode } from '../../base/has-code.ts';
import { isMisfit } from '../../engine/errors.ts';
import { reportUnsealed } from '../backup/sealing.ts';
import { messageOf, notLeftWarning } from '../replica/notices.ts';
import type { MemberControl } from './member-control.ts';

export interface ClosingMember {
  readonly member: MemberControl;
  readonly dataDir: string;
  /** Whether it is the only voter of a cluster with a bucket, so that no quorum can form without it. */
  readonly mustSeal: boolean;
}

/** These errors reject the directory, so advice to keep it would contradict them. */
const rejections = ['wrong-cluster', 'wrong-incarnation', 'duplicate-member'] as const;

/** @param obstacle an error, or a description */
export function reportNotLeft(closing: ClosingMember, obstacle: unknown): void {
  const { member, dataDir, mustSeal } = closing;
  if (mustSeal) return reportUnsealed(closing, obstacle);
  const fields = obstacle instanceof Error ? { err: obstacle } : {};
  member.logger.warn(fields, notLeftWarning(messageOf(obstacle), dataDir));
}

export function reportIfFailed(closing: ClosingMember, wasSealing: boolean): void {
  const { logger, stopped, hasFailed } = closing.member;
  if (!hasFailed) return;
  const err = stopped.reason;
  const isRejected = isMisfit(err) || rejections.some((code) => hasCode(err, code));
  // The seal can still succeed, and reports its own outcome.
  if (isRejected || wasSealing) logger.error({ err }, `the member has stopped: ${messageOf(err)}`);
  else reportNotLeft(closing, err);
}
