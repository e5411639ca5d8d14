/** A group recognizes a retry whatever the command's schema generates or drops. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client.ts';
import * as current from '../../src/index.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { latestRelease, releasedCheckout } from './released.ts';

interface Order {
  readonly item: string;
  readonly id?: string;
  readonly sentAt?: number;
}

const order: current.StandardSchema<Order, Order> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate(given) {
      const { item, id = crypto.randomUUID() } = given as Order;
      return { value: { item, id } };
    },
  },
};

const ordersOf = ({ machine }: typeof current) =>
  machine({
    state: { count: 0 },
    inputs: { order },
    commands: { order: (state, { id }: Order) => [++state.count, id] },
  });

/** The commands of a member of the given build, and those of a current client. */
async function callersOf(build: typeof current) {
  const cluster = await build.testCluster({ options: { logger } });
  onTestFinished(() => cluster.close());
  const [group] = await cluster.group('orders', ordersOf(build));
  const endpoints = cluster.members.map(({ address }) => `${address.host}:${address.port}`);
  const client = connect({ endpoints, machines: { orders: ordersOf(current) }, logger });
  onTestFinished(() => client.close());
  return [group!.commands, client.orders.commands];
}

test('on a member and on a client', async () => {
  const callers = await callersOf(current);
  for (const [at, caller] of callers.entries()) {
    const [generated, dropped] = [{ idempotencyKey: `a${at}` }, { idempotencyKey: `b${at}` }];
    const first = await caller.order({ item: 'tea' }, generated);
    const second = await caller.order({ item: 'tea', id: 'x' }, dropped);
    for (const { order } of callers) {
      expect(await order({ item: 'tea' }, generated)).toEqual(first);
      expect(await order({ item: 'tea', id: 'x', sentAt: 1 }, dropped)).toEqual(second);
      await expect(order({ item: 'jam' }, generated)).rejects.toThrow('another input');
    }
  }
});

test('also if the members are of release 0.8', async (context) => {
  const checkout = await releasedCheckout(context, latestRelease);
  const [member, client] = await callersOf(await import(join(checkout, 'dist/src/index.js')));
  const options = { idempotencyKey: 'a' };
  const first = await client!.order({ item: 'tea' }, options);
  expect(first[0]).toBe(1);
  for (const { order } of [client!, member!])
    expect(await order({ item: 'tea' }, options)).toEqual(first);
}, 600_000);
