/** A store inside the rollback window, with a workflow whose events get copies. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { transformWithOxc } from 'vite';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import {
  json,
  machine,
  PermanentError,
  type Store,
  type WorkflowRun,
  type Writes,
} from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { rig } from './rig.ts';
import { all } from './virtual-cluster.ts';

type Handler = (run: WorkflowRun, book: (event: unknown) => Promise<unknown>) => Promise<unknown>;

export const once: Handler = async (run, book) => {
  await book(await run.waitFor('e'));
  await run.sleep('linger', 1_000);
};

const manual = readFileSync(new URL('../../../docs/reference/older-releases.md', import.meta.url));
const [recipe] = /(?<=export )async function sendAgain.*?\n}\n/s.exec(manual.toString())!;
const { code } = await transformWithOxc(recipe, 'recipe.ts');
export const sendAgain: (store: Store, name: string) => Promise<void> = compileFunction(
  `${code}; return sendAgain;`,
  ['json'],
)(json);

export function setUp(handler?: Handler, storeOptions = {}) {
  forgetWarnings();
  const t = rig('native', {}, storeOptions);
  const { features } = t.cluster.memory;
  t.cluster.memory.features = featuresBefore('release-0.7');
  const flow = t.store.workflow('w');
  const state = { isDown: false };
  const booked: unknown[] = [];
  const book = (run: WorkflowRun, event: unknown) =>
    run.step('book', () => {
      if (state.isDown) throw new PermanentError('down');
      booked.push(event);
    });
  if (handler !== undefined) void flow.work((_, run) => handler(run, (event) => book(run, event)));
  const send = (event: unknown, idempotencyKey?: string) =>
    t.store.transaction((tx) => {
      tx.push(flow, { from: 'ada' }, { id: 'ü/a', ifExists: 'replace-finished' });
      tx.send(flow, 'ü/a', 'e', event, { idempotencyKey });
    });
  const copies = async () => {
    const entries = await all(t.store.entries({ prefix: 'quorate/unhandled/w/' }));
    return entries.sort((a, b) => a.revision - b.revision).map(({ value }) => JSON.parse(value));
  };
  const copied = async () => (await copies()).map(({ event }) => event);
  const endWindow = () => Object.assign(t.cluster.memory, { features });
  return { ...t, flow, state, booked, send, copies, copied, endWindow };
}

type Pair = (writes: Writes<string>) => void;

export const writers: [string, (store: Store, pair: Pair) => unknown][] = [
  [
    'a job',
    (store, pair) => {
      const jobs = store.queue('jobs');
      void jobs.work((_, { writes }) => pair(writes));
      return jobs.push(null);
    },
  ],
  ['once', (store, pair) => store.once('o', ({ writes }) => pair(writes))],
  ['a schedule', (store, pair) => store.schedule('s', '1 0 0 * * *', ({ writes }) => pair(writes))],
  [
    'a step',
    (store, pair) => {
      const sender = store.workflow('sender');
      void sender.work((_, run) => run.step('send', ({ writes }) => pair(writes)));
      return sender.push(null);
    },
  ],
  [
    'a machine',
    async (store, pair) => {
      const commands = {
        send: (_: object, _input: undefined, { writes }: { writes: Writes<string> }) =>
          pair(writes),
      };
      await (await store.machine('m', machine({ state: {}, commands }))).commands.send();
    },
  ],
];
