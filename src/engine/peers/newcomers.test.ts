/** A member accepts peers that joined while it was offline, once their membership is confirmed. */
import { describe, expect, test } from 'vitest';
import { codes } from '../../../test/peers/scripted-handshake.ts';
import {
  type ProcessOptions,
  recordsOf,
  WiredNetwork,
  type WiredProcess,
} from '../../../test/peers/wired-peers.ts';
import type { Message } from '../../raft/message.ts';

const message = (from: number, to: number): Message => ({ type: 'timeout-now', term: 3, from, to });

/**
 * Member 1 knows only itself, and member 2 knows both. `asked` records member 1's calls of its
 * `newcomer` callback for unknown peers.
 */
function returning(options: ProcessOptions = {}, newcomer: ProcessOptions = {}) {
  const network = new WiredNetwork();
  const asked: { link: number; refuse: () => void }[] = [];
  const note = (link: number, refuse: () => void) => void asked.push({ link, refuse });
  const a = network.start('m1:1', { member: 1, newcomer: note, ...options });
  const b = network.start('m2:1', { member: 2, ...newcomer });
  a.peers.setPeers(recordsOf([1]));
  b.peers.setPeers(recordsOf([1, 2]));
  network.run(1000);
  return { network, a, b, asked };
}

function send(network: WiredNetwork, from: WiredProcess, sent: Message): void {
  from.peers.send(sent.to, 7, sent);
  from.run();
  network.settle();
}

describe('a peer that joined the cluster while the local member was offline', () => {
  test('can be called, but its calls and messages are not accepted while the local membership lacks it', () => {
    const { network, a, b, asked } = returning();
    expect(asked).toHaveLength(1);
    const results: unknown[] = [];
    const done = (result: unknown) => void results.push(result);
    const question = { kind: 5, payload: Uint8Array.of(1), deadlineMs: 1e9 };
    a.peers.callLink(asked[0]!.link, question, done);
    a.run();
    b.peers.call(1, question, done);
    send(network, b, message(2, 1));
    expect(results).toMatchObject([{ ok: true }, { ok: false, error: { code: 'unreachable' } }]);
    expect([a.told.messages, a.told.calls, a.told.peers]).toEqual([[], [], []]);
    expect([a.peers.isUp(2), b.peers.isUp(1)]).toEqual([false, true]);
  });

  test('can use its existing link as soon as the local membership includes it', () => {
    const { network, a, b } = returning({}, { features: ['release-0.9'] });
    a.peers.setPeers(recordsOf([1, 2]));
    expect([a.peers.isUp(2), a.peers.allKnow([2], 'release-0.9')]).toEqual([true, true]);
    send(network, b, message(2, 1));
    send(network, a, message(1, 2));
    expect([a.told.messages, b.told.messages]).toEqual([
      [{ from: 2, group: 7, message: message(2, 1) }],
      [{ from: 1, group: 7, message: message(1, 2) }],
    ]);
    expect(b.told.peers).toEqual(['up 1']);
  });

  test('is rejected if its membership is not confirmed', () => {
    const { network, a, b, asked } = returning();
    asked[0]!.refuse();
    a.run();
    network.settle();
    expect(codes(a)).toEqual(['unknown-member by self']);
    expect(codes(b)).toEqual(['unknown-member by peer']);
    expect([a.openLinks, b.openLinks]).toEqual([0, 0]);
  });

  test.each([
    ['removed-member', { removed: true }],
    ['wrong-incarnation', { incarnation: 5 }],
  ])(
    'is rejected with %s if the updated membership lists it as removed or with another incarnation',
    (code, record) => {
      const { a } = returning();
      a.peers.setPeers(recordsOf([1, 2], { 2: record }));
      expect(codes(a)).toEqual([`${code} by self`]);
      expect(a.peers.isUp(2)).toBe(false);
    },
  );

  test('needs a certificate that matches its membership record', () => {
    const { a, asked } = returning({ certificate: ['m1'] }, { certificate: ['m3'] });
    expect(asked).toHaveLength(1);
    a.peers.setPeers(recordsOf([1, 2]));
    expect(codes(a)).toEqual(['wrong-member by self']);
  });

  test.each([
    [{ secret: 'right' }, { secret: 'wrong' }, 'wrong-secret'],
    [{}, { clusterId: 78 }, 'wrong-cluster'],
    [{ certificate: ['m1'] }, { certificate: [] }, 'wrong-member'],
  ])(
    'is rejected for a wrong secret, cluster id or certificate (local member: %j, peer: %j)',
    (own, others, code) => {
      const { a, asked } = returning(own, others);
      expect(asked).toEqual([]);
      expect(codes(a)).toEqual([`${code} by self`]);
    },
  );

  test("is rejected at once if it is unknown and its id is below a known member's, which means that it was removed", () => {
    const { network, a, asked } = returning();
    a.peers.setPeers(recordsOf([1, 4]));
    const c = network.start('m3:1', { member: 3 });
    c.peers.setPeers(recordsOf([1, 3]));
    network.run(1000);
    expect(asked).toHaveLength(1);
    expect(codes(c)).toEqual(['unknown-member by peer']);
  });
});
