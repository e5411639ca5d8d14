import {
  json,
  PermanentError,
  type WorkflowOptions,
  type WorkflowRun,
} from '../../../src/store.ts';
import { rig } from '../support/rig.ts';

export type Handler = (
  run: WorkflowRun,
  book: (event: unknown) => Promise<unknown>,
) => Promise<unknown>;

/** Handles one event, and then takes a second to end. */
export const once: Handler = async (run, book) => {
  const event = await run.waitFor('e');
  await book(event);
  await run.sleep('linger', 1_000);
  return event;
};

export function setUp(handler: Handler, options: WorkflowOptions = {}) {
  const t = rig();
  const flow = t.store.workflow('w', json(), options);
  const state = { isDown: false };
  const booked: { event: unknown; start: unknown; key: string; runId: string }[] = [];
  const tried: string[] = [];
  void flow.work((start, run) =>
    handler(run, (event) =>
      run.step('book', ({ id: key }) => {
        tried.push(key);
        if (state.isDown) throw new PermanentError('down');
        booked.push({ event, start, key, runId: run.id });
      }),
    ),
  );
  const call = (event: number) =>
    flow.sendOrStart('a', 'e', event, { start: `start ${event}`, idempotencyKey: `k${event}` });
  const transaction = (event: number) =>
    t.store.transaction((tx) => {
      tx.push(flow, `start ${event}`, { id: 'a', ifExists: 'replace-finished' });
      tx.send(flow, 'a', 'e', event, { idempotencyKey: `k${event}` });
    });
  const events = () => booked.map(({ event }) => event);
  const unread = async () => (await flow.get('a'))?.events?.map(({ value }) => value);
  return { ...t, flow, state, booked, tried, call, transaction, events, unread };
}
