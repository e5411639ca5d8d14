import { expect, test } from 'vitest';
import type { Streams } from '../ports/streams.ts';
import { listening } from './addresses.ts';
import { type ClusterMemberOptions, clusterSettings } from './options.ts';

function chosen(own: string[], peers: string[], more: Partial<ClusterMemberOptions> = {}) {
  const options = { dataDir: 'data', secret: 'shared', cluster: { bucket: 'bucket' }, ...more };
  const ownAddresses = () => own.map((host) => ({ network: 'eth0', host }));
  const streams = { ownAddresses } as unknown as Streams;
  const endpoints = peers.map((address) => ({ name: '', address }));
  return listening(options, clusterSettings(options, 'host'), streams, endpoints);
}

test.each([
  [['10.0.0.2'], '0.0.0.0:0'],
  [['fdaa:0:1::2'], '[::]:0'],
  [['fdaa:0:1::2', '10.0.0.2'], '0.0.0.0:0'],
])('the first replica, on a host with the addresses %j, listens on %s', (own, listen) => {
  expect(chosen(own, [])).toEqual({ listen });
});

test.each([
  ['10.0.0.7:7400', '0.0.0.0:0', '10.0.0.2:0'],
  ['172.17.0.9:7400', '0.0.0.0:0', '172.17.0.2:0'],
  ['[FDAA:0:1::7]:7400', '[::]:0', '[fdaa:0:1::2]:0'],
])('a host on several networks uses the one that its peer %s is on', (peer, listen, advertise) => {
  expect(chosen(['172.17.0.2', '10.0.0.2', 'fdaa:0:1::2'], [peer])).toEqual({ listen, advertise });
});

test('`advertise` may be an IPv6 address without a port, and then selects IPv6', () => {
  expect(chosen(['10.0.0.2'], ['10.0.0.7:7400'], { advertise: 'fdaa:0:1::2' })).toEqual({
    listen: '[::]:0',
    advertise: '[fdaa:0:1::2]:0',
  });
});
