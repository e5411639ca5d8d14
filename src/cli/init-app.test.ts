/** The files of `quorate init --app` have the settings that deploys without volumes depend on. */
import { afterEach, expect, test, vi } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { deadlinesOf, exitAfterMs } from '../service/deadlines.ts';
import { initCommand } from './init.ts';

afterEach(() => void vi.restoreAllMocks());

const bucket = 's3://my-bucket/shop';
const shutdownSeconds = exitAfterMs(deadlinesOf({})) / 1000;

async function printed(...args: string[]): Promise<string> {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  expect(await initCommand(args)).toBe(0);
  return log.mock.lastCall![0];
}

const variablesRead = (text: string): string[] =>
  Array.from(text.matchAll(/\benv\.([A-Z_]+)/g), (match) => match[1]!);

test('generates a Kubernetes Deployment with its Service and disruption budget', async () => {
  const flags = ['--name=shop', '--replicas=5', '--port=8080', '--script=dist/main.js'];
  const text = await printed('kubernetes', '--app', '--bucket', bucket, ...flags);
  const [service, budget, deployment, ...rest] = parseAllDocuments(text).map((each) => {
    expect(each.errors).toEqual([]);
    return each.toJS();
  });
  expect([service.kind, budget.kind, deployment.kind, rest]).toEqual([
    ...['Service', 'PodDisruptionBudget', 'Deployment', []],
  ]);
  const { replicas, strategy, selector, template } = deployment.spec;
  const { labels } = template.metadata;
  expect([service.spec.selector, selector.matchLabels]).toEqual([labels, labels]);
  expect(budget.spec).toEqual({ maxUnavailable: 1, selector });
  expect([replicas, strategy.rollingUpdate]).toEqual([5, { maxUnavailable: 0, maxSurge: 1 }]);
  expect(template.metadata.annotations).toEqual({
    'cluster-autoscaler.kubernetes.io/safe-to-evict': 'true',
  });
  expect(template.spec.volumes).toEqual([{ name: 'store', emptyDir: {} }]);
  expect(template.spec.topologySpreadConstraints).toMatchObject([
    { topologyKey: 'topology.kubernetes.io/zone', labelSelector: selector },
    { topologyKey: 'kubernetes.io/hostname', labelSelector: selector },
  ]);

  const [container] = template.spec.containers;
  expect(container).toMatchObject({
    command: ['node', 'dist/main.js'],
    resources: { requests: { cpu: expect.any(String), memory: expect.any(String) } },
    ports: [{ name: service.spec.ports[0].targetPort, containerPort: 8080 }],
    readinessProbe: { httpGet: { path: '/readyz', port: 'http' } },
  });
  expect([container.livenessProbe, container.startupProbe]).toEqual([undefined, undefined]);
  expect(text).toMatch(/^# +recover: 'auto',$/m);
  expect(template.spec.terminationGracePeriodSeconds).toBeGreaterThan(
    container.lifecycle.preStop.sleep.seconds + shutdownSeconds,
  );
  const env = Object.fromEntries(
    container.env.map((each: Record<string, unknown>) => [each.name, each.value ?? each.valueFrom]),
  );
  expect(Object.keys(env)).toEqual(expect.arrayContaining(variablesRead(text)));
  expect(env).toMatchObject({
    PORT: '8080',
    STORE_BUCKET: bucket,
    POD_IP: { fieldRef: { fieldPath: 'status.podIP' } },
    NODE_NAME: { fieldRef: { fieldPath: 'spec.nodeName' } },
    ZONE: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } },
  });
  expect(container.volumeMounts).toEqual([{ name: 'store', mountPath: env.STORE_DATA_DIR }]);
  for (const key of ['STORE_SECRET', 'AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'])
    expect(env[key]).toEqual({ secretKeyRef: { name: 'shop-store', key } });
});

test('`init compose --app` generates three application replicas whose only volume is the shared bucket directory', async () => {
  const text = await printed('compose', '--app');
  const { services, volumes } = parse(text);
  const { app } = services;
  expect(app).toMatchObject({
    build: '.',
    command: ['node', 'server.js'],
    deploy: { replicas: 3 },
    // A fixed port would fit only one replica.
    ports: ['127.0.0.1::3000'],
    volumes: [`bucket:${app.environment.STORE_BUCKET}`],
  });
  expect(volumes).toEqual({ bucket: {} });
  expect(Number.parseInt(app.stop_grace_period, 10)).toBeGreaterThan(shutdownSeconds);
  expect(Object.keys(app.environment)).toEqual(expect.arrayContaining(variablesRead(text)));
  expect(app.environment.STORE_SECRET).toMatch(/^\$\{STORE_SECRET:\?/);
  expect(await printed('dockerfile', '--app')).toContain(
    `chown 1000:1000 ${app.environment.STORE_BUCKET}\nUSER 1000`,
  );
});

test('a Compose file with S3 has no volumes', async () => {
  const file = parse(await printed('compose', '--app', '--bucket', bucket, '--image', 'shop:1'));
  const { image, build, volumes, environment } = file.services.app;
  expect([image, build, volumes, file.volumes]).toEqual(['shop:1', ...Array(3).fill(undefined)]);
  expect(environment).toMatchObject({
    STORE_BUCKET: bucket,
    AWS_SECRET_ACCESS_KEY: expect.stringMatching(/^\$\{AWS_SECRET_ACCESS_KEY:\?/),
    AWS_ENDPOINT_URL: null,
  });
});

test.each(['compose', 'kubernetes'])(
  'names that YAML could read as another type stay strings: %s',
  async (kind) => {
    const read = async (name: string): Promise<string> => {
      const text = await printed(
        kind,
        '--app',
        '--bucket',
        bucket,
        '--name',
        name,
        '--image',
        name,
      );
      return JSON.stringify(parseAllDocuments(text, { version: '1.1' }).map((each) => each.toJS()));
    };
    for (const name of ['no', 'null'])
      expect(await read(name)).toBe((await read('placeholder')).replaceAll('placeholder', name));
  },
);

test.each([
  ['kubernetes --app', /needs --bucket/],
  ['kubernetes --app --bucket /mnt/bucket', /must be s3:/],
  ['compose --app --bucket s3://key:secret@bucket/shop', /^--bucket must be s3:(?!.*secret)/],
  [`kubernetes --app --bucket ${bucket} --name 1st`, /start with a letter/],
  ['compose --app --replicas 0', /--replicas must be/],
  ['compose --app --port 70000', /--port must be/],
  ['compose --app --script a"b.js', /invalid --script/],
  ['compose --app --members 3', /use --replicas/],
  [`compose --bucket ${bucket}`, /--bucket needs --app/],
  ['systemd --app', /works with compose/],
])('the init command rejects the invalid arguments "%s"', async (args, message) => {
  await expect(initCommand(args.split(' '))).rejects.toMatchObject({
    code: 'invalid-config',
    message: expect.stringMatching(message),
  });
});

test("the Dockerfile copies the application's files before its install scripts run", async () => {
  expect(await printed('dockerfile', '--app')).toContain('COPY . ./\nRUN npm ci');
});

test('the Dockerfile installs git before the dependencies, and puts `quorate` on the path', async () => {
  const [install, final] = (await printed('dockerfile', '--app')).split(/^FROM /m).slice(1);
  expect(install).toMatch(/apt-get install .*git.*RUN npm ci/s);
  expect(final).toContain('COPY --from=install /app ./');
  expect(final).toContain('ENV PATH=/app/node_modules/.bin:');
});

test('a StatefulSet whose name starts with a digit gets a warning', async () => {
  const warn = vi.spyOn(console, 'error').mockImplementation(() => {});
  await printed('kubernetes');
  await printed('kubernetes', '--name=123');
  expect(warn.mock.calls).toEqual([[expect.stringContaining('start with a letter')]]);
});
