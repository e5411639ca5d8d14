/** A connected instance is unaffected by a rolling restart of the instances that host the store. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../src/client.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { connectStore, openStore, type Store } from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { patientStore, until } from '../../processes/waiting.ts';

const secret = 'secret';

it('every call of a connected instance succeeds during a rolling restart', async () => {
  const directory = await temporaryDirectory();
  const ports = await freePorts(3);
  const peers = ports.map((port, at) => ({ name: `m${at}`, address: `127.0.0.1:${port}` }));
  const open = (name: string): Promise<Store> =>
    openStore({
      ...patientStore,
      name,
      dataDir: join(directory.path, name),
      peers,
      secret,
      logger,
    });
  const members = new Map<string, Store>();
  const opened = peers.map(async ({ name }) => members.set(name, await open(name)));
  await Promise.all(opened);
  const endpoints = peers.map(({ address }) => address);
  const client = connect({ endpoints, secret, logger });
  const visitor = connectStore({ ...patientStore, client, logger });
  const done = { add: 0, lock: 0, put: 0 };
  const works: Record<keyof typeof done, () => Promise<unknown>> = {
    add: () => visitor.counter('all').add(),
    lock: () => visitor.lock('one', () => {}),
    put: () => visitor.put('last', String(done.put)),
  };
  let isActive = true;
  const kinds = Object.keys(works) as (keyof typeof done)[];
  const working = kinds.map(async (kind) => {
    while (isActive) {
      // Whatever fails here fails the test.
      await works[kind]();
      done[kind]++;
    }
  });
  const all = Promise.all(working);
  all.catch(() => {});
  const hasGoneOn = (): Promise<void> => {
    const before = { ...done };
    return until('each kind of work to go on', () =>
      kinds.every((kind) => done[kind] > before[kind]),
    );
  };
  try {
    for (const { name } of peers) {
      await members.get(name)!.close();
      await Promise.race([all, hasGoneOn()]);
      members.set(name, await open(name));
    }
    isActive = false;
    await all;
    expect(await members.get('m0')!.counter('all').get()).toBe(done.add);
  } finally {
    isActive = false;
    await Promise.allSettled([all]);
    await visitor.close();
    await Promise.all([...members.values()].map((store) => store.close()));
    await directory.remove();
  }
});
