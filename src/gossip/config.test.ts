import { expect, test } from 'vitest';
import type { GossipConfig } from './api.ts';
import { resolveConfig } from './config.ts';

test('an empty config gives a loopback member with LAN settings', () => {
  const config = resolveConfig({}, 'machine');
  expect(config).toMatchObject({
    name: 'machine',
    bind: { host: '127.0.0.1', port: 7946 },
    advertise: { host: '127.0.0.1', port: 7946 },
    rpc: undefined,
    warnings: [],
    settings: { probeIntervalMs: 1_000 },
  });
});

test('individual settings override the preset', () => {
  const { settings } = resolveConfig({ preset: 'wan', settings: { gossipNodes: 7 } }, 'm');
  expect(settings).toMatchObject({ gossipNodes: 7, probeIntervalMs: 5_000 });
});

const invalid: GossipConfig[] = [
  { name: '' },
  { name: 'x'.repeat(129) },
  { preset: '__proto__' as 'lan' },
  { bind: '0.0.0.0:1' },
  { bind: 'what is this' },
  { key: 'c2hvcnQ=' },
  { key: new Uint8Array(17) },
  { settings: { probeTimeoutMs: 2_000 } },
  { retryJoin: { addresses: ['a'], intervalMs: 0 } },
  { values: { bytesMax: 2 ** 40 } },
  { values: { entriesMax: Number.NaN } },
];
test.each(invalid)('the invalid gossip options %j are rejected with invalid-config', (config) => {
  expect(() => resolveConfig(config, 'm')).toThrow(
    expect.objectContaining({ code: 'invalid-config' }),
  );
});

test('a non-loopback address needs a key or allowInsecure', () => {
  const bind = '10.0.0.1:7946';
  const rpc = '10.0.0.1:7373';
  for (const open of [{ bind }, { rpc }, { rpc: '127.0.0.1:0', rpcAuthKey: '' }]) {
    expect(() => resolveConfig(open, 'm')).toThrow('allowInsecure');
    expect(resolveConfig({ ...open, allowInsecure: true }, 'm').warnings).toHaveLength(1);
  }
  expect(resolveConfig({ rpc, rpcAuthKey: 'key' }, 'm').warnings).toHaveLength(1);
  expect(() => resolveConfig({ rpc, rpcAuthKey: null as never }, 'm')).toThrow('must be text');
  expect(() => resolveConfig({ strictSecurity: false }, 'm')).toThrow('allowInsecure');
  expect(resolveConfig({ bind, key: new Uint8Array(32) }, 'm').warnings).toEqual([]);
  const strict = { strictSecurity: true };
  expect(() => resolveConfig({ bind, ...strict }, 'm')).toThrow(
    expect.objectContaining({ code: 'insecure-listener' }),
  );
  expect(() => resolveConfig({ rpc: '10.0.0.1:7373', ...strict }, 'm')).toThrow('no auth key');
  expect(resolveConfig({ bind, key: new Uint8Array(32), ...strict }, 'm').warnings).toEqual([]);
});
