/** The store's errors and logs name the specific cause. */
import { afterEach, expect, it } from 'vitest';
import { connect } from '../../../src/client.ts';
import { openMember } from '../../../src/index.ts';
import type { StandardSchema } from '../../../src/machine/standard-schema.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { type Logger, silentLogger } from '../../../src/ports/logger.ts';
import {
  connectOperator,
  connectStore,
  memoryStore,
  openStore,
  type QuorateError,
  type Store,
} from '../../../src/store.ts';
import { freePort, freePorts } from '../../processes/ports.ts';
import { patientStore, until } from '../../processes/waiting.ts';
import { rejects } from '../support/rig.ts';

const ends: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function directory(): Promise<string> {
  const { path, remove } = await temporaryDirectory();
  ends.push(remove);
  return path;
}

/** On a busy machine, a short timeout can pass before any attempt has failed. */
async function timeoutAfterFailure(store: Store): Promise<string> {
  let message = '';
  await until('a timeout after a failed attempt', async () => {
    ({ message } = await rejects(store.get('a', { timeoutMs: 300 }), 'timeout'));
    return message.includes('the last attempt failed');
  });
  return message;
}

const positive: StandardSchema<number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) =>
      typeof value === 'number' && value > 0 ? { value } : { issues: [{ message: 'too small' }] },
  },
};

it("warns if a setting's format does not encode its initial value to bytes", async () => {
  const warnings: object[] = [];
  const warn = (fields: object): void => void warnings.push(fields);
  const logger: Logger = { ...silentLogger, warn, child: () => logger };
  const store = await openStore({ name: 'a', dataDir: await directory(), tickMs: 10, logger });
  ends.push(() => store.close());
  await store.setting('s', { encode: () => 'text' as never, decode: () => 1 }, { initial: 1 });
  const err = expect.objectContaining({ code: 'unsupported-value' });
  expect(warnings).toContainEqual(expect.objectContaining({ err }));
});

it('warnings include the due time of a failed scheduled run, and the key of a setting whose initial value is invalid', async () => {
  const lines: { readonly facts: object; readonly text: string }[] = [];
  const warn = (facts: object, text: string): void => void lines.push({ facts, text });
  const logger: Logger = { ...silentLogger, warn, child: () => logger };
  const store = await openStore({ name: 'a', dataDir: await directory(), tickMs: 10, logger });
  ends.push(() => store.close());
  const setting = await store.setting('limit', positive, { initial: 0 });
  expect(setting.value).toBe(0);
  const work = (): never => {
    throw new Error('no paper');
  };
  store.schedule('print', '* * * * * *', work, { attempts: 1 });
  const found = (text: string) => lines.find((line) => line.text.includes(text))?.facts;
  expect(found('`initial` value')).toMatchObject({ key: 'quorate/setting/limit' });
  await until('a failed run', () => found('a run of a job') !== undefined);
  const facts = found('a run of a job');
  expect(facts).toMatchObject({ job: 'print', due: expect.stringMatching(/^2.*Z$/), attempt: 1 });
  // `time` is the log line's own timestamp.
  expect(facts).not.toHaveProperty('time');
});

it('names a directory that another process has locked', async () => {
  const dataDir = await directory();
  const store = await openStore({ name: 'a', dataDir });
  ends.push(() => store.close());
  const refusal = { code: 'directory-locked', details: { path: dataDir } };
  await expect(openMember({ name: 'a', dataDir })).rejects.toMatchObject(refusal);
});

it('rejects with aborted if opening is aborted before or while it waits for peers', async () => {
  const peers = [
    { name: 'a', address: '127.0.0.1:0' },
    { name: 'b', address: `127.0.0.1:${await freePort()}` },
  ];
  const early = { name: 'a', dataDir: await directory(), signal: AbortSignal.abort('early') };
  await expect(openStore(early)).rejects.toMatchObject({ code: 'aborted', cause: 'early' });
  const late = { name: 'a', dataDir: await directory(), signal: AbortSignal.timeout(300), peers };
  await expect(openStore(late)).rejects.toMatchObject({ code: 'aborted' });
});

it('reports the error of the last attempt to reach a server', async () => {
  const store = connectStore({ endpoints: `http://127.0.0.1:${await freePort()}` });
  ends.push(() => store.close());
  expect(await timeoutAfterFailure(store)).toContain('ECONNREFUSED');
});

it("explains the mistake when a member's port is used as a server endpoint", async () => {
  const member = await openMember({ name: 'a', dataDir: await directory() });
  ends.push(() => member.close());
  const { host, port } = member.address;
  const store = connectStore({ endpoints: `${host}:${port}` });
  ends.push(() => store.close());
  expect(await timeoutAfterFailure(store)).toContain('may not support HTTP/2');
});

it('a store call to a member opened with openMember() fails with an error that suggests openStore()', async () => {
  const member = await openMember({ name: 'a', dataDir: await directory() });
  ends.push(() => member.close());
  const { host, port } = member.address;
  const operator = connectOperator({ client: connect({ endpoints: [`${host}:${port}`] }) });
  ends.push(() => operator.close());
  const refusal = { code: 'unknown-command', message: expect.stringContaining('openStore') };
  await expect(operator.store.get('a')).rejects.toMatchObject(refusal);
});

it('reports that a member was removed, also after it restarts with its directory', async () => {
  const ports = await freePorts(3);
  const peers = ['a', 'b', 'c'].map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const directories = await Promise.all(peers.map(directory));
  const open = (at: number) => {
    const { name } = peers[at]!;
    return openStore({ name, dataDir: directories[at]!, peers, logger: silentLogger });
  };
  const stores = await Promise.all(peers.map((_, at) => open(at)));
  for (const store of stores) ends.push(() => store.close());
  const operator = connectOperator({
    ...patientStore,
    client: connect({ endpoints: [peers[0]!.address] }),
  });
  ends.push(() => operator.close());
  const listed = async () => (await operator.members()).find(({ name }) => name === 'c');
  await until('the member to be listed', async () => (await listed()) !== undefined);
  await until('the removal', async () => {
    const member = await listed();
    if (member === undefined) return true;
    // After an election or a pause the outcome can be unknown, and `remove` does not retry then.
    await operator.remove(member.id).catch((error: QuorateError) => {
      if (!error.maybeApplied) throw error;
    });
    return false;
  });
  await stores[2]!.closed;
  await expect(open(2)).rejects.toMatchObject({ code: 'removed-member' });
});

it('reports a counter or rate-limit call on a closed store as definitely not applied', async () => {
  const store = memoryStore();
  await store.close();
  const refusal = { code: 'closing', maybeApplied: false };
  await expect(store.counter('visits').add(1)).rejects.toMatchObject(refusal);
  await expect(store.limit('a', { points: 1, perMs: 1 })).rejects.toMatchObject(refusal);
});
