/** A caller that retries every retryable error immediately must not prevent shutdown. */
import { afterEach, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { QuorateError, testCluster } from '../../src/index.ts';
import { memoryStore } from '../../src/store.ts';
import { counters } from '../machine/named-counters.ts';

const ends: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** More attempts than can legitimately complete in one event loop turn. */
const attemptsMax = 10_000;

/** Retries in a loop while the other side closes, and for a few turns afterwards. */
async function askWhile(
  closing: () => Promise<unknown>,
  ask: () => Promise<unknown>,
): Promise<void> {
  let attempts = 0;
  let turnsLeft = Number.POSITIVE_INFINITY;
  const turn = (): void => {
    attempts = 0;
    if (--turnsLeft > 0) setImmediate(turn);
  };
  turn();
  const closed = closing().then(() => {
    turnsLeft = 10;
  });
  while (turnsLeft > 0) {
    if (++attempts > attemptsMax) throw new Error('there was no time for anything else');
    try {
      await ask();
    } catch (error) {
      if (!(error instanceof QuorateError && error.retryable)) throw error;
    }
  }
  await closed;
}

it('closing a member or a client completes while a caller retries rejected calls in a tight loop', async () => {
  const cluster = await testCluster();
  ends.push(() => cluster.close());
  const groups = await cluster.group('counters', counters);
  const { host, port } = cluster.members[0]!.address;
  const client = connect({ endpoints: [`${host}:${port}`], machines: { counters } });
  ends.push(() => client.close());
  await client.counters.commands.inc('a');
  await askWhile(
    () => client.close(),
    () => client.counters.commands.inc('a'),
  );
  // A member that is transferring its leadership rejects requests too.
  for (const [at, { queries, commands }] of groups.entries()) {
    const ask = at === 0 ? () => queries.get('a') : () => commands.inc('a');
    await askWhile(() => cluster.members[at]!.close(), ask);
  }
});

it('closing a store completes while a caller retries rejected calls in a tight loop', async () => {
  // Closing waits for 200,000 rounds of the retry loop. Stack traces would make them 50 % slower.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  onTestFinished(() => {
    Error.stackTraceLimit = stackTraceLimit;
  });
  const store = memoryStore();
  await store.put('a', '1');
  await store.close();
  const calls: readonly (() => Promise<unknown>)[] = [
    () => store.get('a'),
    () => store.put('a', '2'),
    () => store.counter('a').add(),
    () => store.lock('a', () => {}),
    () => store.lead('a', () => {}),
    () => store.once('a', () => {}),
    () => store.watch().next(),
  ];
  let next = 0;
  await askWhile(
    () => store.close(),
    () => calls[next++ % calls.length]!(),
  );
});
