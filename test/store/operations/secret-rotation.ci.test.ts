/** A secret is rotated in rolling restarts, over real connections. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { connectStore, openStore, type Store } from '../../../src/store.ts';
import { freePort } from '../../processes/ports.ts';
import { patienceMs } from '../../processes/waiting.ts';

it('rotates the secret of a two-member cluster in two rolling deploys, without a failed write', async () => {
  const folder = await temporaryDirectory();
  const stores = new Map<string, Store>();
  onTestFinished(async () => {
    await Promise.all([...stores.values()].map((store) => store.close()));
    await folder.remove();
  });
  const addressOf = (name: string): string | undefined => {
    const { host, port } = stores.get(name)?.served?.member.address ?? {};
    return host && `${host}:${port}`;
  };
  const deploy = async (name: string, secret: string | string[]): Promise<void> => {
    const other = addressOf(name === 'a' ? 'b' : 'a');
    const listen = addressOf(name) ?? `127.0.0.1:${await freePort()}`;
    await stores.get(name)?.close();
    const options = { name, secret, listen, logger, tickMs: 20, timeoutMs: patienceMs };
    const dataDir = join(folder.path, name);
    stores.set(name, await openStore({ ...options, dataDir, join: other ? [other] : [] }));
    await stores.get(name)!.counter('deploys').add();
  };
  for (const secret of ['old', ['new', 'old'], 'new'])
    for (const name of ['a', 'b']) await deploy(name, secret);
  const read = async (secret: string[]): Promise<number> => {
    const client = connect({ endpoints: [addressOf('a')!], secret, logger });
    const store = connectStore({ client, logger, timeoutMs: patienceMs });
    return store
      .counter('deploys')
      .get()
      .finally(() => store.close());
  };
  expect(await read(['old', 'new'])).toBe(6);
  await expect(read(['old', 'older'])).rejects.toMatchObject({ code: 'wrong-secret' });
});

it.each([[[]], [['a', '']], [['a', undefined]]])(
  'connect() and openStore() reject the invalid list of secrets %j',
  async (list) => {
    const secret = list as string[];
    expect(() => connect({ endpoints: ['127.0.0.1:1'], secret })).toThrow(/`secret` must be/);
    const folder = await temporaryDirectory();
    onTestFinished(() => folder.remove());
    await expect(openStore({ name: 'a', dataDir: folder.path, secret })).rejects.toThrow(
      /`secret` must be/,
    );
  },
);
