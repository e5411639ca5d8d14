/** `--feature-gates` of etcd: none has an effect here, but a name that etcd does not know is a mistake. */

import { invalid } from '../../etcd/invalid.ts';
import type { Flags } from './flag-texts.ts';

/** Those of etcd 3.6 and 3.7. */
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

/** Throws `invalid-config`. */
export function checkFeatureGates(flags: Flags): void {
  for (const gate of flags.list('feature-gates')) {
    const [name = '', ...values] = gate.split('=').map((part) => part.trim());
    const refuse = (why: string): Error => invalid(`--feature-gates: ${why}`);
    if (!known.has(name)) throw refuse(`unrecognized feature gate: ${name}`);
    const value = values.join('=');
    if (values.length === 0) throw refuse(`missing bool value for ${name}`);
    if (!/^(1|t|T|TRUE|true|True|0|f|F|FALSE|false|False)$/.test(value)) {
      throw refuse(`invalid value of ${name}=${value}`);
    }
  }
}
