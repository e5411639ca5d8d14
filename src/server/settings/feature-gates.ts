/** etcd's `--feature-gates`. The gates have no effect here, but unknown names are reported. */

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

/**
 * Warns about invalid gates. etcd rejects them, but release 0.1 accepted them, so they must not
 * fail.
 */
export function featureGateWarnings(flags: Flags): string[] {
  return flags.list('feature-gates').flatMap((gate) => {
    const problem = problemOf(gate);
    return problem === undefined ? [] : [`--feature-gates: ${problem}`];
  });
}

function problemOf(gate: string): string | undefined {
  const [name = '', ...values] = gate.split('=').map((part) => part.trim());
  if (!known.has(name)) return `unrecognized feature gate: ${name}`;
  if (values.length === 0) return `missing bool value for ${name}`;
  const value = values.join('=');
  const isBoolean = /^(1|t|T|TRUE|true|True|0|f|F|FALSE|false|False)$/.test(value);
  return isBoolean ? undefined : `invalid value of ${name}=${value}`;
}
