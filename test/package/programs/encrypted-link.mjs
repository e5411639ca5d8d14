/** Stores a value through a relay, with a secret, and fails if the relay can read it. */
import assert from 'node:assert';
import { once } from 'node:events';
import net from 'node:net';
import process from 'node:process';

const [built, dataDir] = process.argv.slice(2);
const { connectStore, openStore } = await import(`${built}store.js`);
const { connect } = await import(`${built}client.js`);
const [secret, value] = ['shared', 'reset code '.repeat(50_000)];
const member = await openStore({ name: 'a', dataDir, secret });
let seen = '';
const relay = net.createServer((near) => {
  const far = net.connect(member.served.member.address.port, '127.0.0.1');
  for (const socket of [near, far]) socket.on('data', (bytes) => (seen += bytes));
  near.pipe(far).pipe(near);
});
await once(relay.listen(0, '127.0.0.1'), 'listening');
const { port } = /** @type {net.AddressInfo} */ (relay.address());
const client = connect({ endpoints: [`127.0.0.1:${port}`], secret });
const store = connectStore({ client, timeoutMs: 60_000 });
await store.put('key', value);
assert.strictEqual(await store.get('key'), value);
assert(seen.length > 0 && !seen.includes('reset code'), 'the value crossed in plain text');
process.exit(0);
