import { expect, test } from 'vitest';
import type { Streams } from '../../ports/streams.ts';
import { type ClusterMemberOptions, clusterSettings } from '../options.ts';
import { listening } from './addresses.ts';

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

test.each<[Partial<ClusterMemberOptions>, object]>([
  [{ listen: 'a:1' }, {}],
  [{ listen: 'a:1', advertise: 'host:80' }, { advertise: 'host:80' }],
  [{ listen: 'a:1', advertise: '[fdaa::2]' }, { advertise: '[fdaa::2]:0' }],
  [{ name: 'a', peers: [{ name: 'a', address: 'a:1' }] }, {}],
  [{ name: 'b', peers: [{ name: 'a', address: 'a:1' }] }, { listen: '0.0.0.0:0' }],
  [{ advertise: '[fdaa::2]:80' }, { listen: '[::]:80', advertise: '[fdaa::2]:80' }],
  [
    { advertise: 'host', cluster: { dns: 'web' } },
    { listen: '0.0.0.0:7400', advertise: 'host:7400' },
  ],
])('the options %j add %j', (options, added) => {
  expect(chosen(['10.0.0.2'], [], options)).toStrictEqual(added);
});

test('loopback addresses are ignored, and the longest shared prefix wins', () => {
  expect(chosen(['127.0.0.1', '::1'], ['127.0.0.1:1'])).toEqual({ listen: '0.0.0.0:0' });
  expect(chosen(['127.0.0.1', 'fdaa::2'], ['10.0.0.1:1'])).toEqual({ listen: '[::]:0' });
  expect(chosen(['10.0.0.1', '10.0.0.2', '10.1.0.2'], ['10.0.0.2:1']).advertise).toBe('10.0.0.2:0');
});

test('without a secret or TLS, a replica listens only on loopback', () => {
  const options = { dataDir: 'data', cluster: { bucket: 'bucket' } };
  expect(listening(options, clusterSettings(options, ''), {} as Streams, [])).toEqual({
    listen: '127.0.0.1:0',
  });
});
