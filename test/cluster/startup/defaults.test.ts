/** The options that `cluster` turns on. */
import { expect, test } from 'vitest';
import { withClusterDefaults } from '../../../src/store/backends/embedded/open-options.ts';

const options = { dataDir: 'data', cluster: { bucket: 'bucket' } };

test('`cluster` turns on `share` and `thread`, unless they are set', () => {
  expect(withClusterDefaults(options)).toMatchObject({ share: true, thread: true });
  const off = { share: false, thread: false };
  expect(withClusterDefaults({ ...options, ...off })).toMatchObject(off);
});

test('the member stays on the main thread if `admits` is set', () => {
  expect(withClusterDefaults({ ...options, admits: () => true })).toMatchObject({ thread: false });
});

test('options without `cluster` get no defaults', () => {
  expect(withClusterDefaults({ name: 'a', dataDir: 'data' })).toEqual({
    name: 'a',
    dataDir: 'data',
  });
});
