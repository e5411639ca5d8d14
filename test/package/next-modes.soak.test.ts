/** `quorate/next` in what the example's CI test leaves out: `next dev`, webpack, and applications without `cacheComponents`. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../processes/waiting.ts';
import { NextApp, priceOn, submitPrice } from './next-app.ts';

function installed(): NextApp {
  const app = new NextApp();
  onTestFinished(() => app.close());
  app.install();
  return app;
}

test('next dev revalidates, and opens the store only for the application', async () => {
  const server = await installed().dev();
  const hasStore = () => existsSync(join(server.folder, 'data'));
  expect((await priceOn(server, '/api/cached')).price).toBe(100);
  expect(await submitPrice(server, 101)).toBe(101);
  expect((await priceOn(server, '/api/cached')).price).toBe(101);
  expect(hasStore()).toBe(false);
  expect(await (await fetch(server.url)).text(), server.program.log).toContain('visits: 1');
  expect(hasStore()).toBe(true);
  await server.program.end('SIGTERM');
});

const olderApp = {
  'app/closed/[id]/page.jsx': `
    import { unstable_cache } from 'next/cache';
    import { readPrice } from '../../database.js';
    export const dynamicParams = false;
    export const generateStaticParams = () => [{ id: '1' }];
    const price = unstable_cache(readPrice, ['price'], { tags: ['price'] });
    export default async () => <p>{'price: ' + (await price())}</p>;`,
  'pages/old.jsx': `
    import { readPrice } from '../app/database.js';
    export const getStaticProps = async () => ({ props: { price: await readPrice() } });
    export default ({ price }) => <p>{'price: ' + price}</p>;`,
  'pages/api/old.js': `export default async (_, res) => { await res.revalidate('/old'); res.end(); };`,
  'proxy.js': 'export function proxy() {}',
};

test.each(['--turbopack', '--webpack'])('an older application works with %s', async (bundler) => {
  const app = installed();
  const file = (name: string) => join(app.project.folder, name);
  for (const name of ['price', 'api/cached', 'cached-price.js'])
    rmSync(file(`app/${name}`), { recursive: true });
  for (const [name, code] of Object.entries(olderApp)) {
    mkdirSync(dirname(file(name)), { recursive: true });
    writeFileSync(file(name), code);
  }
  const config = readFileSync(file('next.config.mjs'), 'utf8');
  writeFileSync(file('next.config.mjs'), config.replace('cacheComponents: true', ''));
  app.build(bundler);

  const [a, b] = [await app.replica(), await app.replica()];
  for (const server of [a, b]) {
    // Before the store is open, a miss must not become a 404.
    expect((await priceOn(server, '/closed/1')).price).toBe(100);
    expect(await priceOn(server, '/old')).toEqual({ price: 100, cache: 'HIT' });
    await until('a hit', async () => (await priceOn(server, '/closed/1')).cache === 'HIT');
    expect((await fetch(`${server.url}/closed/2`)).status).toBe(404);
  }
  for (const [at, query] of ['tag=price', 'path=/closed/1', 'tag=price&profile=max'].entries()) {
    writeFileSync(app.priceFile, String(101 + at));
    await fetch(`${a.url}/api/revalidate?${query}`, { method: 'POST' });
    await until(query, async () => (await priceOn(b, '/closed/1')).price === 101 + at);
  }
  await fetch(`${a.url}/api/old`);
  expect([(await priceOn(a, '/old')).price, (await priceOn(b, '/old')).price]).toEqual([103, 100]);
});
