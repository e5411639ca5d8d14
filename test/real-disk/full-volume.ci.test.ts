/** A store that has filled its own volume recovers without outside help, more than once. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openKv } from '../../src/kv/open-kv.ts';
import { openMemberOn } from '../../src/member/open-member.ts';
import { nodePorts } from '../../src/platform/node-ports.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { LoopDisk, noLoopDisk } from './loop-disk.ts';

const keyOf = (at: number) => new TextEncoder().encode(String(at).padStart(8, '0'));
const plainPut = {
  type: 'put',
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
} as const;

async function open(dataDir: string) {
  const ports = nodePorts({ dataDir, logger });
  const member = await openMemberOn(ports, { name: 'a', dataDir });
  const kv = await openKv({ member, ports, logger, electionTimeoutMs: 1000 });
  const close = () => kv.close().then(() => member.close());
  onTestFinished(close);
  return { kv, close };
}

const writerCounts = sized({ short: [4], full: [4, 16, 64, 200] });

test.for(writerCounts)('a volume that %i writers filled recovers', async (writers, context) => {
  const reason = noLoopDisk();
  context.skip(reason !== undefined, reason);
  const disk = new LoopDisk();
  onTestFinished(() => disk.removeWhenIdle());
  const dataDir = join(disk.directory, 'a');
  let { kv, close } = await open(dataDir);
  let count = 0;
  const value = new Uint8Array(200_000);
  const put = () => kv.put({ ...plainPut, key: keyOf(count++), value });
  const fill = async (): Promise<void> => {
    const write = async (): Promise<void> => {
      while (count < 10_000) await put();
    };
    const ends = await Promise.allSettled(Array.from({ length: writers }, write));
    for (const end of ends) expect(end).toMatchObject({ reason: { code: 'no-space' } });
  };
  const dropBelow = async (end: number): Promise<void> => {
    const { revision } = await kv.deleteRange({
      type: 'delete-range',
      key: keyOf(0),
      rangeEnd: keyOf(end),
      prevKv: false,
    });
    await kv.compact({ type: 'compact', revision, physical: true });
  };
  const recovered = async (): Promise<void> => {
    await until('a put to succeed', () =>
      put().then(
        () => true,
        () => false,
      ),
    );
    for (let more = 0; more < 50; more++) await put();
  };

  // Delete only half of the data, so that the volume has no space to copy the rest.
  await fill();
  await dropBelow(count >> 1);
  await recovered();

  await fill();
  await close();
  ({ kv, close } = await open(dataDir));
  await dropBelow(count);
  await kv.defragment();
  expect((await kv.status()).dbSizeBytes).toBeLessThan(2 ** 20);
  await recovered();
});
