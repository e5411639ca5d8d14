/** Stored errors hold no credentials, and the log no payloads. */
import * as v from 'valibot';
import { expect, it } from 'vitest';
import { type Logger, silentLogger } from '../../../src/ports/logger.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import { memoryStore } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

const url = 'https://shop:hidden@example.org/?api_key=hidden&page=2';

it.each<[string, () => unknown]>([
  ['a message', () => new Error(url)],
  ['a string', () => url],
  ['an object', () => ({ request: { url, quoted: `"${url}"` } })],
  ['a field', () => Object.assign(new Error('failed'), { input: url, code: url })],
  ['a connection string', () => new Error(`${url} uid=sa;Pwd=hidden; host=db password=hidden`)],
  ['a cause', () => new Error('failed', { cause: new AggregateError([new Error(url), { url }]) })],
  ['a message that is cut in the password', () => new Error(`${url} ${'x'.repeat(3_925)} ${url}`)],
])('no job, step or scheduled run stores the password in %s', async (_, make) => {
  const t = rig();
  const fail = () => Promise.reject(make());
  const workflow = t.store.workflow('w');
  void t.queue.work(fail);
  void workflow.work((_, run) => run.step('s', fail, { attempts: 1 }));
  t.store.schedule('s', '* * * * *', fail, { attempts: 1 });
  const [job, run] = [await t.queue.push(1, { attempts: 1 }), await workflow.push(1)];
  await t.pass(61_000);
  const shown = [
    await t.queue.get(job),
    await workflow.get(run),
    await t.store.scheduleHistory('s'),
  ];
  expect(shown).toMatchObject([{ state: 'failed' }, { state: 'failed' }, [{ attempts: 1 }]]);
  const rows = scanRows(t.cluster.memory.machine.recordSnapshot(), '', '\xff', false);
  const stored = JSON.stringify([
    shown,
    [...rows].map((row) => row.map((part) => String(Buffer.from(part as string)))),
  ]);
  expect(stored).toContain('https://***@example.org/?api_key=***&page=2');
  expect(stored).not.toMatch(/hid/);
});

it.each(['hidden', `line\n    at hidden${'x'.repeat(2_000)}hidden`])(
  "a schema's failure logs its path but no value, even from a step that has wrapped it (%#)",
  async (pin) => {
    const lines: string[] = [];
    const log = ({ err }: { err?: unknown }): void => {
      for (let each = err; each instanceof Error; each = each.cause)
        lines.push(each.message, `${each.stack}`);
    };
    const logger: Logger = { ...silentLogger, warn: log, error: log, child: () => logger };
    const store = memoryStore({ logger });
    const logins = store.queue('logins', v.object({ pin: v.number() }));
    const push = () => logins.push({ pin } as never);
    await rejects(push, 'invalid-input', 'pin: Invalid type');
    const wrapping = (cause: Error) => Promise.reject(new Error(`no: ${cause.message}`, { cause }));
    void logins.work(() => {});
    void store.workflow('w').work((_, run) => run.step('s', () => push().catch(wrapping)));
    await Promise.all([store.queue('logins').push({ pin }), store.workflow('w').push(1)]);
    await store.advance(60_000);
    await store.close();
    expect(lines).toContain('no: the schema rejects pin');
    expect(lines).toContainEqual(
      expect.stringMatching(/is invalid: the schema rejects pin\n {4}at /),
    );
    expect(lines.join()).not.toContain('hidden');
  },
);
