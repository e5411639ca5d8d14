/** Keyv's own test suite for storage adapters, on the Keyv versions in common use. */
import { cpSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import * as vitest from 'vitest';
import { KeyvStorage } from '../../../src/keyv.ts';
import { memoryStore } from '../../../src/store.ts';
import { NewProject } from '../../package/new-project.ts';
import { orNewest } from '../../package/versions.ts';

type Suite = (test: typeof vitest, Keyv: unknown, store: () => KeyvStorage) => void;

const project = new NewProject();
vitest.afterAll(() => project.remove());
project.npm('init', '-y');
// Install only what the suite imports. Its other dependencies (Vitest, a database) are unpinned.
project.npm(
  ...['install', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'],
  ...['keyv@5.6.0', `keyv-6@npm:${orNewest('keyv@6.3.0')}`],
  ...['bignumber.js@9.3.1', 'json-bigint@1.0.0', 'timekeeper@2.3.1'],
);
cpSync(project.unpack('@keyv/test-suite@2.1.2'), project.tool('@keyv', 'test-suite'), {
  recursive: true,
});

function load<Module>(...path: string[]): Promise<Module> {
  return import(pathToFileURL(project.tool(...path)).href) as Promise<Module>;
}

const suite = await load<{ default: Suite; keyvIteratorTests: Suite }>(
  ...['@keyv', 'test-suite', 'dist', 'index.js'],
);
const store = memoryStore();
vitest.afterAll(() => store.close());

/** For Keyv 6, omit the test that expects one result from `deleteMany`: it returns one per key. */
const inSix = {
  ...vitest,
  it: (name: string, run: () => unknown) => {
    if (name !== '.deleteMany([keys]) with nonexistent keys resolves to false')
      vitest.it(name, run);
  },
} as unknown as typeof vitest;

vitest.describe.each([
  ['5', vitest, await load<{ default: unknown }>('keyv', 'dist', 'index.js')],
  ['6', inSix, await load<{ default: unknown }>('keyv-6', 'dist', 'index.mjs')],
] as const)(
  "Keyv's own test suite for storage adapters, with Keyv version %s",
  (version, test, { default: Keyv }) => {
    const storage = (): KeyvStorage => new KeyvStorage(store, { prefix: `keyv-${version}/` });
    suite.default(test, Keyv, storage);
    suite.keyvIteratorTests(test, Keyv, storage);

    vitest.describe('on a shared cache', () => {
      const cache = store.sharedCache(`keyv-${version}`);
      suite.default(test, Keyv, () => new KeyvStorage(store, { cache }));

      vitest.it('reports what deleteMany() found, as that version expects', async () => {
        const keyv = Reflect.construct(Keyv as () => void, [new KeyvStorage(store, { cache })]);
        await keyv.set('a', 1);
        vitest.expect(await keyv.deleteMany(['a', 'b'])).toEqual(version === '5' || [true, false]);
      });
    });

    vitest.it('lists and clears a namespace with a colon, and no other', async () => {
      const [prices, shop] = ['shop:prices', 'shop'].map((namespace) =>
        Reflect.construct(Keyv as () => void, [{ store: storage(), namespace }]),
      );
      await Promise.all([prices.set('tea', 1), shop.set('milk', 2)]);
      const listed = [];
      for await (const [, value] of prices.iterator()) listed.push(value);
      await prices.clear();
      vitest
        .expect([listed, await prices.get('tea'), await shop.get('milk')])
        .toEqual([[1], undefined, 2]);
    });
  },
);
