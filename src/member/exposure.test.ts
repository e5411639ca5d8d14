import { expect, test } from 'vitest';
import { openMember } from '../index.ts';
import type { Streams } from '../ports/streams.ts';
import { connectOperator, connectStore } from '../store.ts';
import { checkExposure } from './exposure.ts';

const names: Record<string, string[]> = { here: ['127.0.1.1'], both: ['127.0.1.1', '10.0.0.1'] };
const resolve: Streams['resolve'] = (host, answer) => answer(names[host] ?? [host]);
const check = (options: object) =>
  checkExposure({ resolve }, { name: 'a', dataDir: '', ...options });
const insecure = { code: 'insecure-listener', message: expect.stringContaining('allowInsecure') };

test.each(['127.0.0.2', '[::1]', '[0:0:0:0:0:0:0:1]', '[::ffff:127.0.0.1]', 'LocalHost', 'here'])(
  '%s needs no credentials',
  (host) => expect(check({ listen: `${host}:1` })).resolves.toBeUndefined(),
);

test.each([
  { listen: '0.0.0.0:1' },
  { listen: '[::]:1' },
  { listen: 'both:1' },
  { listenAlso: ['10.0.0.1:1'] },
  { peers: [{ name: 'a', address: '10.0.0.1:1' }] },
])('%j needs credentials or allowInsecure', async (options) => {
  await expect(check({ ...options, secret: undefined })).rejects.toMatchObject(insecure);
  for (const way of [{ secret: 'shared' }, { tls: {} }, { allowInsecure: true }])
    await check({ ...options, ...way });
});

test('openMember() checks before it creates anything', async () => {
  const options = { name: 'a', dataDir: '/nonexistent/quorate', listen: '0.0.0.0:0' };
  await expect(openMember(options)).rejects.toMatchObject(insecure);
});

test.each([connectStore, connectOperator])(
  'a password goes to another host only with TLS or allowInsecure (%#)',
  async (connect) => {
    const user = { name: 'root', password: 'test' };
    const endpoints = ['http://127.0.0.1:2379', 'http://store.invalid:2379'];
    // Neither dials before its first request.
    const open = async (more: object) => (await connect({ endpoints, user, ...more })).close();
    await expect(open({})).rejects.toMatchObject(insecure);
    await open({ allowInsecure: true });
    await open({ endpoints: ['https://store.invalid:2379'] });
  },
);
