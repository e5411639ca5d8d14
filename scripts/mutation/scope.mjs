/** Which files are mutated, and which tests judge the mutants. */
import { readdirSync } from 'node:fs';

/** These need sockets, disks or threads, so tests on virtual time cannot reach them. */
const transports =
  /^src\/(kv\/store\/store-router|store\/(connect|open|thread\/|adapters\/socket-io\/|backends\/(?!memory-|manual-)))/;

const filesIn = (/** @type {string} */ folder) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((file) => `${folder}/${file.replaceAll('\\', '/')}`)
    .filter((file) => file.endsWith('.ts'))
    .sort();
const sources = () => ['src/primitives', 'src/store', 'src/kv/store'].flatMap(filesIn);
const isTest = (/** @type {string} */ file) => file.endsWith('.test.ts');

export const mutatedFiles = () =>
  sources().filter((file) => !isTest(file) && !transports.test(file));

const slowest = [
  'test/store/clustered-world.ci.test.ts',
  'test/store/time.test.ts',
  'test/store/memory-world.test.ts',
  'test/store/downtime-world.test.ts',
  'test/store/turns.test.ts',
  'test/store/virtual/limit-windows.test.ts',
];

/** The slowest come last, because a run stops at the first failure. */
export const testFiles = () => [
  ...[
    ...sources().filter((file) => isTest(file) && !transports.test(file)),
    ...filesIn('test/store/virtual').filter(isTest),
    ...[
      'queue-features',
      'changes',
      'misspelt-options',
      'tracing',
      'request-costs',
      'schedules',
      'guarantees',
    ].map((name) => `test/store/${name}.test.ts`),
  ].filter((file) => !slowest.includes(file)),
  ...slowest,
];
