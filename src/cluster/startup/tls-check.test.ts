import { expect } from 'vitest';
import { endpointOf } from '../../../test/cluster/unit/fake-member.ts';
import { tls } from '../../../test/cluster/unit/parts.ts';
import { fails, rejecting } from '../../../test/cluster/unit/patterns.ts';
import { Remote } from '../../../test/cluster/unit/remote.ts';
import { cases, down } from '../../../test/cluster/unit/rig.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Access } from '../replica/cluster-connection.ts';
import { checkTls } from './tls-check.ts';

const requires = () => Promise.reject(new QuorateError('tls-failed', 'cluster 7 requires TLS'));
const drops = rejecting('timeout', new QuorateError('connection-lost', ''));
const resets = rejecting('timeout', new QuorateError('connection-reset', ''));

// The responses alternate between a plain connection and one with the replica's settings.
cases<[Access, number, (() => object)[], string?]>(
  '%s',
  {
    'a member responds without TLS': [{ tls }, 7, [() => ({})], 'which does not use TLS'],
    'a member wants only a secret': [
      { tls },
      7,
      [rejecting('wrong-secret')],
      'which does not use TLS',
    ],
    'neither uses TLS': [{}, 7, [rejecting('wrong-secret')]],
    'the member is dead': [{}, 0, [down]],
    'the replica lacks TLS': [{}, 0, [requires], 'which requires TLS'],
    'another cluster has the address': [{}, 8, [requires]],
    'the handshake fails': [
      { tls },
      7,
      [requires, rejecting('tls-failed')],
      'with which the handshake fails (no)',
    ],
    'one connection is dropped': [{ tls }, 7, [requires, drops, requires, down]],
    'three are dropped': [
      { tls },
      7,
      [requires, drops, requires, resets, requires, drops, requires],
      "which rejects this replica's certificate",
    ],
  },
  async (rig, access, clusterId, responses, reason) => {
    const remote = new Remote(rig);
    remote.respond = () => responses[remote.sent.length - 1]!();
    const checking = checkTls({ ports: rig.ports, access }, clusterId, [endpointOf(2)]);
    await (reason
      ? fails(checking, `tls-failed: …the member at m2:1, ${reason}. Correct it… setting=tls`)
      : checking);
    expect([remote.sent.length, remote.open.size, remote.last.limits.timeoutMs]).toEqual([
      responses.length,
      0,
      1_000,
    ]);
  },
);
