/** A member's IPv4 address is passed on in the form that it announced: 4 or 16 bytes. */
import { expect, test } from 'vitest';
import { SeededRandom } from '../base/seeded-random.ts';
import type { GossipEffect } from './api.ts';
import { GossipCore } from './gossip-core.ts';
import { lanSettings } from './presets.ts';
import { ourVersions } from './protocol-versions.ts';
import { encodeAlive } from './wire/messages.ts';

const address = { host: '10.0.0.2', port: 7946 };
/** The address as a MessagePack string. */
const forms = { short: 'a40a000002', long: 'b000000000000000000000ffff0a000002' };

test.each([
  { heard: ['long 1'], passed: 'long' },
  { heard: ['short 1'], passed: 'short' },
  // Release 0.7 shortens what it passes on.
  { heard: ['short 1', 'long 1'], passed: 'long' },
  { heard: ['long 1', 'short 1'], passed: 'long' },
  { heard: ['long 1', 'short 2'], passed: 'short' },
] as const)('after hearing $heard, a push/pull has the $passed form', ({ heard, passed }) => {
  const core = new GossipCore({
    name: 'ours',
    address: { host: '10.0.0.1', port: 7946 },
    settings: { ...lanSettings, compression: false },
    random: new SeededRandom(1),
    patterns: { compile: () => undefined },
    nowMs: 0,
  });
  for (const each of heard) {
    const bytes = encodeAlive({
      node: 'theirs',
      address,
      isMapped: each.startsWith('long'),
      incarnation: Number(each.at(-1)),
      meta: new Uint8Array(0),
      versions: ourVersions,
    });
    core.handle({ type: 'packet', from: address, bytes }, 0);
  }
  const [sent] = core.handle({ type: 'join', request: 1, addresses: [address] }, 0);
  const { bytes } = sent as GossipEffect & { type: 'open-stream' };
  expect(Buffer.from(bytes).toString('hex')).toContain(forms[passed]);
  expect(core.member('theirs')?.address).toEqual(address);
  expect(core.statistics().counters.has('name-conflict')).toBe(false);
});
