import { describe, expect, test } from 'vitest';
import { readSettings } from './settings.ts';

const read = (
  args: string[] = [],
  env: Record<string, string> = {},
  files: Record<string, string> = {},
) => readSettings({ args, env, readFile: async (path) => files[path] ?? Promise.reject(path) });

describe('settings', () => {
  test("uses etcd's defaults", async () => {
    expect(await read()).toMatchObject({
      name: 'default',
      dataDir: 'default.etcd',
      listenClient: [{ address: { host: 'localhost', port: 2379 }, secure: false }],
      advertiseClientUrls: ['http://localhost:2379'],
      initialCluster: [{ name: 'default', url: 'http://localhost:2380' }],
      initialClusterState: 'new',
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1000,
      requestBytesMax: 1_572_864,
      keepAliveIntervalMs: 7_200_000,
      autoCompaction: undefined,
      warnings: [],
    });
  });

  test('parses --flag v, --flag=v and -flag v, and boolean flags with and without a value', async () => {
    const settings = await read([
      '--name',
      'a',
      '--data-dir=/d',
      '-initial-cluster',
      'a=http://localhost:2380,b=http://10.0.0.2:2380',
      '--strict-security',
      '--enable-grpc-gateway=false',
      '--auto-compaction-retention',
      '1',
    ]);
    expect(settings).toMatchObject({
      name: 'a',
      dataDir: '/d',
      initialCluster: [{ name: 'a' }, { name: 'b', url: 'http://10.0.0.2:2380' }],
      strictSecurity: true,
      gateway: false,
      autoCompaction: { mode: 'periodic', retention: 3_600_000 },
    });
  });

  test('reads either environment prefix, and rejects a setting given as both flag and variable', async () => {
    expect((await read([], { ETCD_MAX_TXN_OPS: '7' })).txnOperationsMax).toBe(7);
    expect((await read([], { QUORATE_MAX_TXN_OPS: '8' })).txnOperationsMax).toBe(8);
    await expect(read(['--max-txn-ops=7'], { ETCD_MAX_TXN_OPS: '7' })).rejects.toThrow(
      'conflicting environment variable "ETCD_MAX_TXN_OPS" is shadowed',
    );
    await expect(read([], { ETCD_MAX_TXN_OPS: '7', QUORATE_MAX_TXN_OPS: '8' })).rejects.toThrow(
      'contradict',
    );
    expect((await read([], { ETCD_NONSENSE: 'x' })).warnings).toEqual([
      'unrecognized environment variable ETCD_NONSENSE',
    ]);
  });

  test('reads a YAML or JSON configuration file with sections, and then ignores flags', async () => {
    const yaml = `
name: c
initial-cluster: c=http://localhost:2380
max-request-bytes: 1000000
client-transport-security:
  cert-file: /c.pem
  key-file: /k.pem
  trusted-ca-file: /ca.pem
`;
    const settings = await read(['--config-file=f', '--name=other'], {}, { f: yaml });
    expect(settings).toMatchObject({
      name: 'c',
      requestBytesMax: 1_000_000,
      clientTls: {
        certificatePath: '/c.pem',
        authorityPath: '/ca.pem',
        clientCertificateRequired: true,
        // Only --client-cert-auth authenticates users by certificate.
        certificateNamesUser: false,
      },
    });
    const files = ['--cert-file=c', '--key-file=k', '--trusted-ca-file=a'];
    expect(await read([...files, '--client-cert-auth'])).toMatchObject({
      clientTls: { clientCertificateRequired: true, certificateNamesUser: true },
    });
    expect(settings.warnings[0]).toContain('are ignored');
    const json = '{"name":"d","enable-grpc-gateway":false}';
    expect(await read([], { ETCD_CONFIG_FILE: 'f' }, { f: json })).toMatchObject({
      name: 'd',
      gateway: false,
    });
    // Unknown settings are ignored as in etcd, except where that could silently disable protection.
    const loose = await read(['--config-file=f'], {}, { f: 'nonsense: 1\ndata-dir:' });
    expect(loose).toMatchObject({ dataDir: 'default.etcd' });
    expect(loose.warnings).toEqual(['f: unknown setting "nonsense"']);
    const typo = 'client-transport-security:\n  client-cert-aut: true';
    await expect(read(['--config-file=f'], {}, { f: typo })).rejects.toThrow('client-cert-aut');
    await expect(read(['--config-file=f'], {}, { f: 'name: [{}]' })).rejects.toThrow('name');
    await expect(read(['--config-file=f'], {}, { f: ': :' })).rejects.toThrow('f:');
  });

  test("parses a file's numbers, booleans and durations like etcd", async () => {
    const yaml = `
x-common: &limits { max-txn-ops: 0x40 }
<<: *limits
name: no
quota-backend-bytes: 8_589_934_592
max-concurrent-streams: 4294967295
max-request-bytes: 33554432
strict-reconfig-check: no
enable-grpc-gateway: On
grpc-keepalive-interval: 7200000000000
watch-progress-notify-interval: 5s
initial-cluster-token: 0123
listen-client-urls: [http://localhost:2379, http://localhost:4001]
initial-cluster: >-
  no=http://localhost:2380,
  b=http://localhost:3380
advertise-client-urls: ~
`;
    expect(await read(['--config-file=f'], {}, { f: yaml })).toMatchObject({
      name: 'no',
      txnOperationsMax: 64,
      quotaBytes: 8_589_934_592,
      streamsMax: 2 ** 31 - 1,
      requestBytesMax: 33_488_896,
      strictReconfiguration: false,
      gateway: true,
      keepAliveIntervalMs: 7_200_000,
      progressNotifyIntervalMs: 5_000,
      clusterToken: '0123',
      listenClient: [{ address: { port: 2379 } }, { address: { port: 4001 } }],
      initialCluster: [{ name: 'no' }, { name: 'b', url: 'http://localhost:3380' }],
    });
  });

  test('accepts files written by other tools and for older etcd releases', async () => {
    const yaml = `
Name: a
quota-backend-bytes: 8.589934592e+09
election-timeout: 2000.0
grpc-keepalive-interval: 7.2e+12
log-level: WARN
client-transport-security: { Cert-File: c, key-file: k, ca-file: a, trusted-ca-file: a, allowed-cn: }
`;
    // With a file, flags and variables are ignored, so they cannot conflict.
    const settings = await read(['--config-file=f', '--name=b'], { ETCD_NAME: 'c' }, { f: yaml });
    expect(settings).toMatchObject({
      name: 'a',
      quotaBytes: 8_589_934_592,
      electionTimeoutMs: 2000,
      keepAliveIntervalMs: 7_200_000,
      logLevel: 'warn',
      clientTls: { certificatePath: 'c', authorityPath: 'a' },
    });
    expect(settings.warnings).toHaveLength(3);
    expect((await read(['--log-level=warning'])).logLevel).toBe('warn');
    const unmet = 'client-transport-security: { cert-file: c, key-file: k, ca-file: a }';
    await expect(read(['--config-file=f'], {}, { f: unmet })).rejects.toThrow('ca-file');
    await expect(read(['--quota-backend-bytes=1.5e1'])).rejects.toThrow('invalid value');
  });

  test('accepts any line endings in a file, and reports invalid files', async () => {
    const name = async (content: string) =>
      (await read(['--config-file=f'], {}, { f: content })).name;
    expect(await name('# a comment\rname: a\rdata-dir: b\r')).toBe('a');
    expect(await name('# a comment\r\nname: a\r\n')).toBe('a');
    expect(await name('name: a\n---\nname: b\n')).toBe('a');
    expect(await name('name: a\nname: b\n')).toBe('b');
    expect(await name('name: a # Zo\uFFFD')).toBe('a');
    await expect(name('name: Zo\uFFFD')).rejects.toThrow('is not UTF-8');
    await expect(name(Buffer.from('name: a', 'utf16le').toString())).rejects.toThrow(
      'is not UTF-8',
    );
    await expect(name('\tname: a')).rejects.toThrow('Tabs are not allowed');
  });

  test('ignores invalid --initial-cluster and discovery flags when the data directory already holds a member', async () => {
    const holdsMember = async (dataDir: string): Promise<boolean> => dataDir === '/there';
    const begin = (...args: string[]) =>
      readSettings({ args, env: {}, readFile: () => Promise.reject(), holdsMember });
    const wrong = ['--name=a', '--initial-cluster=b=http://localhost:2380,c=nonsense'];
    expect(await begin(...wrong, '--data-dir=/there')).toMatchObject({
      initialCluster: [{ name: 'b' }],
    });
    await expect(begin(...wrong, '--data-dir=/new')).rejects.toThrow('is not a valid URL');
    const discovered = ['--name=a', '--discovery-srv=example.org'];
    expect(await begin(...discovered, '--data-dir=/there')).toMatchObject({ name: 'a' });
    await expect(begin(...discovered, '--data-dir=/new')).rejects.toThrow(
      'discovery services are not supported',
    );
  });

  test("accepts a host name as a member's address", async () => {
    const args = ['--initial-advertise-peer-urls=http://10.0.0.1:2380'];
    const founders = (url: string) => read([...args, `--initial-cluster=default=${url}`]);
    expect(await founders('http://node1:2380')).toMatchObject({ name: 'default' });
    await expect(founders('http://10.0.0.2:2380')).rejects.toThrow('missing from');
  });

  test('advertised client URLs default to the listen URLs', async () => {
    const told = (...args: string[]) =>
      read(args).then(({ advertiseClientUrls, warnings }) => [advertiseClientUrls, warnings]);
    const url = 'http://10.0.0.1:2479';
    expect(await told()).toEqual([['http://localhost:2379'], []]);
    expect(await told(`--listen-client-urls=${url}`)).toEqual([[url], []]);
    expect(await told('--listen-client-urls=http://0.0.0.0:2479')).toEqual([
      ['http://localhost:2479'],
      [
        'listen-client-urls is given without advertise-client-urls: the member list ' +
          'will advertise http://localhost:2479',
        expect.stringContaining('--dual-stack'),
      ],
    ]);
    const both = ['--listen-client-urls=http://[::]:2479', `--advertise-client-urls=${url}`];
    expect(await told(...both)).toEqual([[url], []]);
  });

  test("accepts Unix socket URLs in etcd's syntax", async () => {
    const urls = ['unix:///run/a%20b', 'unixs://localhost:2379', 'unix:/run/c'];
    const tls = ['--cert-file=c', '--key-file=k'];
    const { listenClient, advertiseClientUrls } = await read([
      `--listen-client-urls=${urls}`,
      ...tls,
    ]);
    expect(listenClient.map(({ address, secure }) => [address.path, secure])).toEqual([
      ['/run/a b', false],
      ['localhost:2379', true],
      ['/run/c', false],
    ]);
    expect(advertiseClientUrls).toEqual(urls);
  });

  test.each([
    [['\u2013name'], 'typographic dash'],
    [['--listen-client-urls="http://localhost:2379"'], 'quotation marks'],
    [['--proxy=on'], 'the v2 proxy is not supported'],
    [['--max-txn-ops=1e3'], 'invalid value "1e3"'],
    [['--unknown'], 'flag provided but not defined: -unknown'],
    [['--name'], 'flag needs an argument: -name'],
    [['serve'], 'not a valid flag'],
    [['--max-txn-ops=many'], 'invalid value "many"'],
    [['--max-txn-ops=-1'], 'invalid value "-1"'],
    [['--strict-security=perhaps'], 'invalid boolean value'],
    [['--election-timeout=400'], 'should be at least as 5 times'],
    [['--initial-cluster=b=http://localhost:2380'], "couldn't find local name"],
    [['--initial-cluster=default=http://h:1'], 'missing from'],
    [['--listen-client-urls=localhost:2379'], 'listen-client-urls'],
    [['--listen-client-urls=https://localhost:2379'], 'https needs'],
    [['--listen-client-urls=unixs:///s'], 'unixs needs cert-file'],
    [['--listen-client-urls=unix://'], 'must contain a socket path'],
    [['--listen-client-urls=unix:///run/'], 'must contain a socket path'],
    [['--listen-client-urls=unix:///%'], 'is not a valid URL'],
    [[`--listen-metrics-urls=unix:///${'ä'.repeat(52)}`], '103 bytes, but this one has 105'],
    [['--listen-peer-urls=unix:///s'], 'URL scheme must be http or https'],
    [['--cert-file=x'], 'must both be present'],
    [['--grpc-keepalive-interval=5'], 'is not a valid duration'],
    [['--initial-cluster-state=old'], 'initial-cluster-state'],
    [['--initial-cluster-state=existing'], 'lists no other member'],
    [
      ['--initial-cluster=default=http://localhost:2380,b=http://LOCALHOST:2380'],
      'initial-cluster has duplicate url: b=http://LOCALHOST:2380',
    ],
    [['--listen-metrics-urls=https://localhost:1'], 'must be provided for metrics secure url'],
    [['--discovery-endpoints=http://localhost:1'], 'discovery services are not supported'],
    [['--v2-deprecation=not-yet'], 'invalid value "not-yet" for flag -v2-deprecation'],
    [['--tls-min-version=TLS1.1'], 'unexpected TLS version'],
    [['--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'], 'is greater than max version'],
    [['--cert-file=c', '--key-file=k', '--client-cert-allowed-hostname=h'], 'need trusted-ca-file'],
    [
      ['--peer-cert-file=c', '--peer-key-file=k', '--peer-client-cert-file=d'],
      'outgoing connections use',
    ],
    [
      ['--experimental-warning-unary-request-duration=1s', '--warning-unary-request-duration=1s'],
      'cannot set --experimental-warning-unary-request-duration and --warning-unary-request',
    ],
  ])('rejects the invalid server flags %j and gives the reason', async (args, message) => {
    await expect(read(args)).rejects.toThrow(message);
  });

  test.each([
    [['--client-cert-auth'], 'client-cert-auth needs cert-file and key-file'],
    [['--trusted-ca-file=a'], 'trusted-ca-file needs cert-file and key-file'],
    [['--auto-tls', '--client-cert-auth'], 'client-cert-auth needs cert-file and key-file'],
    [['--peer-crl-file=r'], 'peer-crl-file needs peer-cert-file and peer-key-file'],
    [['--cert-file=c', '--key-file=k', '--client-cert-auth'], 'client-cert-auth needs trusted-ca'],
    [['--peer-cert-file=c', '--peer-key-file=k'], 'peer-cert-file needs peer-trusted-ca-file'],
  ])(
    'the incomplete TLS flags %j cause a warning with http URLs, and an error with https URLs or --strict-security',
    async (args, message) => {
      expect((await read(args)).warnings).toContainEqual(expect.stringContaining(message));
      const side = message.startsWith('peer') ? 'peer' : 'client';
      for (const flag of ['--strict-security', `--listen-${side}-urls=https://localhost:1`]) {
        await expect(read([...args, flag])).rejects.toThrow(message);
      }
    },
  );

  test.each([
    [['--feature-gates=AllAlpha=true,Nope=true'], 'unrecognized feature gate: Nope'],
    [['--feature-gates=LeaseCheckpoint'], 'missing bool value for LeaseCheckpoint'],
    [['--feature-gates=LeaseCheckpoint=on'], 'invalid value of LeaseCheckpoint=on'],
  ])('rejects the server flags %j', async (args, message) => {
    await expect(read(args)).rejects.toThrow(message);
  });

  test('accepts both names of formerly experimental flags', async () => {
    const args = ['--experimental-watch-progress-notify-interval=3s', '--discovery='];
    expect(await read(args)).toMatchObject({ progressNotifyIntervalMs: 3_000, warnings: [] });
  });

  test('parses Go durations', async () => {
    const tell = async (text: string) =>
      (await read([`--warning-unary-request-duration=${text}`])).slowRequestMs;
    expect(await Promise.all(['1µs', '1us', '1.5s', '1h2m3s', '0'].map(tell))).toEqual([
      0.001, 0.001, 1_500, 3_723_000, 0,
    ]);
  });

  test('lists the settings that were given explicitly, except secrets such as the cluster token', async () => {
    const { given } = await read([
      '--name=a',
      '--initial-cluster-token=t',
      '--initial-cluster=a=http://localhost:2380',
      '--max-wals=3',
    ]);
    expect(given).toEqual({
      name: 'a',
      'initial-cluster': 'a=http://localhost:2380',
      'max-wals': 3,
    });
  });

  test('accepts flags that have no effect, with a warning', async () => {
    expect((await read(['--enable-v2', '--snapshot-count=5'])).warnings).toEqual([
      '--enable-v2 has no effect: the v2 API is not supported',
      '--snapshot-count has no effect: Quorate manages its own log files and their sizes',
    ]);
  });
});
