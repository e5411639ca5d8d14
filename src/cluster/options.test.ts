import { expect } from 'vitest';
import { fails } from '../../test/cluster/unit/patterns.ts';
import { cases, settingsOf, test } from '../../test/cluster/unit/rig.ts';
import { type ClusterSettings, clusterSettings, readCluster } from './options.ts';

const settings = (more: object) =>
  clusterSettings({ dataDir: '', cluster: { dns: 'web' }, ...more }, ' Box ');

test('the defaults', () => {
  expect(settings({})).toEqual({
    dns: { host: 'web', port: 7400 },
    isClient: false,
    voters: 3,
    standbys: 2,
    zone: '',
    host: 'box',
    keys: [],
    retentionMs: 86_400_000,
    failAfterMs: 3_000,
    forgetAfterMs: 60_000,
    leaveTimeoutMs: 20_000,
    probationMs: 30_000,
    recovers: false,
    leaseMs: 30_000,
    backupEveryMs: 1_000,
    rollbackWindowMs: 259_200_000,
    sessionTtlMs: 10_000,
  });
});

cases<[object, Partial<ClusterSettings>]>(
  '%s',
  {
    'DNS takes the port of `listen`': [{ listen: 'a:81' }, { dns: { host: 'web', port: 81 } }],
    'DNS may have its own port': [
      { cluster: { dns: ' web:82 ' } },
      { dns: { host: 'web', port: 82 } },
    ],
    'failures follow the tick': [{ tickMs: 10 }, { failAfterMs: 600 }],
    'failures follow the election timeout': [
      { settings: { tickMs: 20, electionTicks: 5 } },
      { failAfterMs: 300 },
    ],
    'a TTL is rounded up': [{ sessionTtlMs: 2_001 }, { sessionTtlMs: 3_000 }],
    'a TTL has two seconds at least': [{ sessionTtlMs: 1 }, { sessionTtlMs: 2_000 }],
    'a label is cut': [
      { cluster: { dns: 'web', zone: 'Z'.repeat(300) } },
      { zone: 'z'.repeat(253) },
    ],
    'the defaults can be stated': [
      { cluster: { dns: 'web', role: 'auto', recover: 'manual' } },
      { isClient: false, recovers: false },
    ],
  },
  (_, options, expected) => {
    expect(settings(options)).toMatchObject(expected);
  },
);

cases<[object, string]>(
  'rejects %s',
  {
    'a cluster that cannot be found': [
      { cluster: {} },
      '`cluster` needs a `bucket` or `dns`… setting=cluster',
    ],
    discovery: [{ discovery: {} }, '`discovery` cannot be combined… setting=discovery'],
    'recovery without a bucket': [
      { cluster: { dns: 'web', recover: 'auto' } },
      '…needs a `bucket`… setting=cluster.recover',
    ],
    'a misspelt option': [{ cluster: { dns: 'web', zones: 'a' } }, '…zones'],
  },
  (_, options, text) => fails(() => settings(options), `invalid-config: ${text}`),
);

test('each number has a range', async () => {
  const ranges = [
    ['voters', [1, 9], [0, 10, 1.5], 'an integer from 1 to 9'],
    ['standbys', [0, 9], [-1], 'an integer from 0 to 9'],
    ['retentionMs', [0], [-1], '0 or more'],
    ['failAfterMs', [1], [0], '1 or more'],
    ['forgetAfterMs', [0], [-1], '0 or more'],
    ['leaveTimeoutMs', [0], [-1], '0 or more'],
    ['probationMs', [0], [-1], '0 or more'],
    ['leaseMs', [100, 3_600_000], [99, 3_600_001], 'from 100 to 3600000'],
    ['backupEveryMs', [1], [0], 'from 1 to 2147483647'],
  ] as const;
  for (const [name, valid, invalid, range] of ranges) {
    for (const value of valid) expect(settingsOf({ [name]: value })[name]).toBe(value);
    for (const value of invalid)
      await fails(
        () => settingsOf({ [name]: value }),
        `invalid-config: cluster.${name} is ${value}: it must be ${range}`,
      );
    await fails(() => settingsOf({ [name]: '100s' }), `invalid-config: …${name}…number`);
  }
});

test('encryption keys are also tried without white space', async () => {
  const keysOf = (encryptionKey: unknown) =>
    settings({ cluster: { dns: 'web', encryptionKey } }).keys;
  expect([null, 'a', ['a\n', ' ']].map(keysOf)).toEqual([[], ['a'], ['a\n', ' ', 'a']]);
  for (const given of ['', [], ['a', ''], [1]])
    await fails(
      () => keysOf(given),
      'invalid-config: …must be non-empty text… setting=cluster.encryptionKey',
    );
});

test('rejects a `cluster` that is no object', () => {
  for (const cluster of ['prod', '', 0, null, true, false])
    expect(() => readCluster('cluster', cluster)).toThrow('must be an object');
});
