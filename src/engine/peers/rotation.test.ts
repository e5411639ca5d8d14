/** Lists of secrets: two sides connect if they have any secret in common. */
import { expect, test } from 'vitest';
import { WiredNetwork } from '../../../test/peers/wired-peers.ts';

type Secret = string | string[];

/** A client dials a member once. */
function call(dialer: Secret, listener: Secret) {
  const network = new WiredNetwork();
  const member = network.start('a:1', { secret: listener });
  const client = network.start('b:1', { clusterId: 0, member: 0, secret: dialer });
  const link = client.peers.dialAddress('a:1');
  client.run();
  network.run(100);
  const refusals = client.told.refusals.map(({ code }) => code);
  return { isUp: client.peers.isLinkUp(link), refusals, streams: member.openLinks };
}

test.each<[Secret, Secret]>([
  ['old', ['old', 'new']],
  ['old', ['new', 'old']],
  [['old', 'new'], 'old'],
  [['new', 'old'], 'old'],
  [['new', 'old'], 'new'],
  [
    ['a', 'b', 'c'],
    ['d', 'c'],
  ],
])(
  'a client with the secrets %j connects at the first attempt to a member with the secrets %j',
  (dialer, listener) => {
    expect(call(dialer, listener)).toEqual({ isUp: true, refusals: [], streams: 1 });
  },
);

test.each<[Secret, Secret]>([
  ['old', ['new', 'newer']],
  [['old', 'older'], 'new'],
])(
  'a client with the secrets %j gets a single wrong-secret error from a member with the secrets %j',
  (dialer, listener) => {
    expect(call(dialer, listener)).toEqual({ isUp: false, refusals: ['wrong-secret'], streams: 0 });
  },
);
