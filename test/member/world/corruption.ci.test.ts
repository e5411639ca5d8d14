/**
 * One member's log is truncated or has a bit flipped while it is down. It recovers, or refuses to
 * start and names the file. It never serves wrong data, and the others are unaffected. With
 * `repair`, it rejoins.
 */
import { describe, expect, it } from 'vitest';
import type { SimVolume } from '../../../src/sim/sim-volume.ts';
import { MemberWorld } from './member-world.ts';
import { trusted } from './repairs.ts';

const victim = 'c';
const refusals = ['log-damaged', 'vote-damaged', 'identity-damaged', 'snapshot-damaged'];
/** The maximum size of the last two batches, including padding. */
const lastBatchesBytes = 400;
/** The size of a segment's last block, which holds a copy of the log's end marker (the seal). */
const blockBytes = 64;
/** The offset of a segment's first batch. Only the first bytes of the header are used. */
const headerBytes = 4096;

/** An idle cluster with data to corrupt. */
async function worldOf(seed: number, operations: number): Promise<MemberWorld> {
  const world = new MemberWorld({ seed, thinkMs: 20 });
  await world.allRunning();
  await world.until(() => world.history.count('done') > operations, 60_000);
  await world.finish();
  // An idle log writes an end marker, which proves all earlier entries durable.
  await world.pass(200);
  return world;
}

/** The newest segment in use. */
function newestSegment(volume: SimVolume): string {
  return volume
    .files()
    .filter((name) => /log\/.*\.log$/.test(name))
    .findLast((name) => endOf(volume.content(name)) > headerBytes)!;
}

/** The end of a segment's data, ignoring the copy of the end marker in its last block. */
function endOf(content: Uint8Array): number {
  let end = content.length - blockBytes;
  while (end > 0 && content[end - 1] === 0) end--;
  return end;
}

/** Starts the corrupted member. Returns whether it opens; if not, it must report corruption. */
async function opens(world: MemberWorld): Promise<boolean> {
  world.restart(victim);
  const { starts } = world.node(victim);
  await world.until(() => {
    const life = world.life(victim);
    return life?.number === starts && (life.engine ?? life.ended) !== undefined;
  }, 60_000);
  const ended = world.life(victim)?.ended;
  if (ended === undefined) return true;
  expect(refusals).toContain(ended?.code);
  return false;
}

async function takesPart(world: MemberWorld): Promise<boolean> {
  if (!(await opens(world))) return false;
  await world.until(() => world.running(victim) !== undefined, 60_000);
  return true;
}

/** The member's term, vote and last entry in each group. */
function standing(world: MemberWorld): readonly unknown[] {
  const { log } = world.life(victim)!.engine!;
  return [0, 1].map((id) => {
    const { term, vote } = log.group(id)!.hardState;
    return { term, vote, last: log.group(id)!.last(), suspect: log.isSuspect(id) };
  });
}

/** Checks that all three members make progress, with nothing lost. */
async function agree(world: MemberWorld): Promise<void> {
  world.clientsActive = true;
  const done = world.history.count('done');
  await world.until(() => world.history.count('done') > done + 5, 60_000);
  await world.until(() => trusted(world), 60_000);
  await world.finish();
  await world.pass(200);
}

/**
 * Applies each corruption to member c while it is down, and restarts it. A member that refused to
 * start sent nothing, so its disk can safely be restored.
 *
 * @returns how often it refused
 */
async function refusalsOf(
  world: MemberWorld,
  damages: Iterable<(volume: SimVolume) => void>,
): Promise<number> {
  let refused = 0;
  let tries = 0;
  const { volume } = world.node(victim);
  world.crash(victim);
  for (const damage of damages) {
    const backup = volume.backup();
    damage(volume);
    if (await takesPart(world)) {
      if (tries++ % 40 === 0) await agree(world);
      // Wait for the log's end marker, which proves the acknowledged entries durable.
      await world.pass(200);
      world.crash(victim);
      continue;
    }
    world.crash(victim, 'kept');
    if (refused++ % 200 === 0) {
      // Occasionally repair the rejected log instead of restoring it.
      world.options.set(victim, { repair: true });
      expect(await takesPart(world)).toBe(true);
      world.options.delete(victim);
      await agree(world);
      world.crash(victim);
    } else {
      volume.restore(backup);
    }
  }
  expect(await takesPart(world)).toBe(true);
  await agree(world);
  return refused;
}

describe('a member whose log is corrupted while it is down', () => {
  it('loses nothing or reports corruption, for a bit flip in any byte of a small log', async () => {
    const world = await worldOf(302, 4);
    const { volume } = world.node(victim);
    const before = standing(world);
    for (const name of world.names) world.crash(name);
    const path = newestSegment(volume);
    const end = endOf(volume.content(path));
    const backup = volume.backup();
    let refused = 0;
    for (let at = 0; at < end; at++) {
      if (at === blockBytes) at = headerBytes;
      volume.flipBit(path, 8 * at + (at % 8));
      // With no peers running the member cannot vote or acknowledge, so restoring its disk is safe.
      if (await opens(world)) expect(standing(world), `byte ${at}`).toEqual(before);
      else refused++;
      world.crash(victim, 'kept');
      volume.restore(backup);
    }
    // Not every flip is reported, because unused header bytes and padding carry no information.
    expect(refused).toBeGreaterThan((end - headerBytes) * 0.7);
    for (const name of world.names) world.restart(name);
    await world.allRunning();
    await agree(world);
  });

  it('reports corruption when truncated at any byte of its last two batches', async () => {
    const world = await worldOf(301, 60);
    function* cuts(): Generator<(volume: SimVolume) => void> {
      for (let back = 1; back <= lastBatchesBytes; back++) {
        yield (volume) => {
          const path = newestSegment(volume);
          volume.cut(path, endOf(volume.content(path)) - back);
        };
      }
    }
    expect(await refusalsOf(world, cuts())).toBe(lastBatchesBytes);
  });

  it('reports corruption when zeroed from any byte of its last two batches on', async () => {
    const world = await worldOf(303, 60);
    let kept = 0;
    function* ends(): Generator<(volume: SimVolume) => void> {
      for (let back = 1; back <= lastBatchesBytes; back++) {
        yield (volume) => {
          const path = newestSegment(volume);
          const end = endOf(volume.content(path));
          volume.overwrite(path, end - back, new Uint8Array(back));
        };
        kept++;
      }
    }
    const refused = await refusalsOf(world, ends());
    // Zeroing only the end marker is not reported, because the marker has a copy.
    expect(refused).toBeGreaterThan(kept - 2 * blockBytes);
  });
});
