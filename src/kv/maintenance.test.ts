import { expect, test } from 'vitest';
import { crypto } from '../../test/backup/crypto.ts';
import { ModelWorld } from '../../test/mvcc/model-world.ts';
import { put } from '../../test/mvcc/requests.ts';
import { joinBytes } from '../base/join-bytes.ts';
import { KvMachine } from './machine.ts';
import { Maintenance } from './maintenance.ts';

test('snapshot and hashKv wait for a snapshot installation and see the complete state', async () => {
  const machine = new KvMachine(new ModelWorld().store);
  for (let at = 0; at < 100; at++) machine.model.apply(put(`k${at}`));
  const state = Array.from({ [Symbol.iterator]: () => machine.snapshot() });
  let finish = (): void => {};
  const begin = (): void => {
    const restore = machine.restore();
    finish = () => {
      for (const chunk of state) restore.chunk(chunk);
      restore.finish();
    };
  };
  type Init = ConstructorParameters<typeof Maintenance>[0];
  const maintenance = new Maintenance({
    machine,
    logins: machine.rules,
    crypto,
    clock: { after: (_ms: number, then: () => void) => void setImmediate(then) },
    proposer: {
      untilComplete: async () => finish(),
      onLeaderCall: () => {},
      leadership: { term: 1 },
    },
  } as unknown as Init);
  const copied = async (): Promise<Uint8Array> => {
    const { chunks } = await maintenance.snapshot();
    const all: Uint8Array[] = [];
    for await (const chunk of chunks) all.push(chunk);
    return joinBytes(all);
  };
  for (const look of [() => maintenance.hashKv(0), copied]) {
    const expected = await look();
    begin();
    expect(await look()).toEqual(expected);
  }
});
