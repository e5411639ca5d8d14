/** An outbox in a simulated cluster that loses its replica, with or without the disk. */
import { expect, it } from 'vitest';
import { type OutboxStatements, type Store, text } from '../../../src/store.ts';
import { ClusterWorld } from '../../cluster/rigs/cluster-world.ts';
import { OutboxTable } from '../support/outbox-table.ts';
import { forever } from '../support/rig.ts';

/** Uploads only for a flush, so a recovery loses every other write. */
const options = {
  sessionTtlMs: 2_000,
  cluster: { recover: 'auto', leaseMs: 3_000, backupEveryMs: 3_600_000 },
} as const;

const steps = ['before the flush', 'before the removal', 'after the removal'];

it.each(['crash', 'recovery'].flatMap((loss) => steps.map((step) => [loss, step])))(
  'a row survives a %s %s',
  async (loss, step) => {
    const world = new ClusterWorld(1);
    const table = new OutboxTable();
    const open = (store: Store, statements: OutboxStatements) => ({
      mails: store.queue('mails', text, { keepCompleted: { count: 0 } }),
      outbox: store.outbox('main', statements),
    });
    const replica = world.start(options);
    const store = await world.run(replica.opened);
    let isCutOff = false;
    const cutOff = (): Promise<never> => {
      isCutOff = true;
      return forever();
    };
    if (step === 'before the flush') store.core.client.backend.flush = cutOff;
    const first = open(store, {
      read: table.statements.read,
      remove(ids) {
        if (step === 'after the removal') table.statements.remove(ids);
        return cutOff();
      },
    });
    const row = await world.run(first.outbox.row(first.mails, 'ada'));
    table.insert(row);
    await world.until(() => isCutOff);
    world.kill(replica);

    const next = world.start(options, loss === 'crash' ? replica : undefined);
    const { mails } = open(await world.run(next.opened), table.statements);
    const ids: string[] = [];
    void mails.work((_, { id }) => void ids.push(id));
    await world.until(() => ids.length > 0 && table.rows.length === 0);
    await world.pass(3_000);
    expect(ids).toEqual([row.id]);
  },
);
