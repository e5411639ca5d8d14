/** etcd's `--feature-gates`. The gates have no effect here, but unknown names are rejected. */

import { invalid } from '../../base/invalid.ts';
import type { Flags } from './flag-texts.ts';

/** The gates of etcd 3.6 and 3.7. */
const known: ReadonlySet<string> = new Set([
  'AllAlpha',
  'AllBeta',
  'CompactHashCheck',
  'FastLeaseKeepAlive',
  'InitialCorruptCheck',
  'LeaseCheckpoint',
  'LeaseCheckpointPersist',
  'PriorityRequest',
  'SetMemberLocalAddr',
  'StopGRPCServiceOnDefrag',
  'TxnModeWriteWithSharedBuffer',
]);

/** @throws QuorateError `invalid-config` */
export function checkFeatureGates(flags: Flags): void {
  const problem = flags.list('feature-gates').map(problemOf).find(Boolean);
  if (problem !== undefined) throw invalid(`--feature-gates: ${problem}`);
}

function problemOf(gate: string): string | undefined {
  const [name = '', ...values] = gate.split('=').map((part) => part.trim());
  if (!known.has(name)) return `unrecognized feature gate: ${name}`;
  if (values.length === 0) return `missing bool value for ${name}`;
  const value = values.join('=');
  const isBoolean = /^(1|t|T|TRUE|true|True|0|f|F|FALSE|false|False)$/.test(value);
  return isBoolean ? undefined : `invalid value of ${name}=${value}`;
}
