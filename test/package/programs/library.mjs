/** The parts of the smoke test that use the library. The first argument names the part. */
import assert from 'node:assert/strict';

const [part, target = ''] = process.argv.slice(2);
const large = 'x'.repeat(200_000);
const patient = { timeoutMs: 60_000, sessionTtlMs: 60_000 };

if (part === 'gossip') await gossip();
else {
  const { connectStore, openStore } = await import('quorate/store');
  const store =
    part === 'connect'
      ? connectStore({ ...patient, endpoints: [target] })
      : await openStore({ ...patient, name: 'a', dataDir: target, listen: '127.0.0.1:0' });
  if (part !== 'read') await store.lock('large', () => store.put('large', large));
  const values = await Promise.all(Array.from({ length: 20 }, () => store.get('large')));
  assert.ok(values.every((value) => value === large));
  await store.close();
}

/** Two gossip agents must keep running while they send to the closed port of a third. */
async function gossip() {
  const { openGossip } = await import('quorate/gossip');
  const bind = '127.0.0.1:0';
  const a = await openGossip({ name: 'a', bind });
  const join = [`127.0.0.1:${a.address.port}`];
  const b = await openGossip({ name: 'b', bind, join });
  const c = await openGossip({ name: 'c', bind, join });
  await c.close();
  const sending = setInterval(() => a.event('tick', ''), 200);
  let received = 0;
  for await (const _ of b.events()) if (++received === 4) break;
  clearInterval(sending);
  assert.equal(received, 4);
  await Promise.all([a.close(), b.close()]);
}
