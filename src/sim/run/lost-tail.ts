/**
 * A fault that corrupts a synced range of a member's log. Later data proves that the range was
 * durable, so recovery cannot treat it as a torn write. The member restarts with repair, truncates
 * the log there, and is excluded from votes and quorums until it has caught up
 * (`raft/recovering.ts`).
 */
import { batchBytes, readHead } from '../../engine/log/batch-format.ts';
import { segmentHeaderBytes } from '../../engine/log/segment-format.ts';
import type { SimVolume } from '../sim-volume.ts';
import type { PlannedFault } from './plan.ts';
import type { FaultContext } from './repairs.ts';

/**
 * How many bytes at the log's end are never corrupted. There may be no later data yet to prove that
 * they were durable, so recovery could mistake the corruption for a torn write.
 */
const protectedTailBytes = 4096;
const lostBytesMax = 2_000;
/** A run of this many printable bytes counts as text. */
const textBytes = 24;
/** The polling interval for the member's recovery. */
const pollEveryMs = 200;

/** Injects the fault. Returns false if the member is down or its log is too short. */
export function loseTail(
  { cluster, repairs, later, record }: FaultContext,
  name: string,
  { dice, forMs }: PlannedFault,
): boolean {
  const node = cluster.node(name);
  const { volume } = node;
  const written = newestBatches(volume);
  if (written === undefined || cluster.running(name) === undefined) return false;
  const { segment, content } = written;
  const end = written.end - protectedTailBytes;
  // Corrupt the log near its end, which holds the entries that peers may not have yet.
  const position = Math.floor(end - dice[0] * protectedTailBytes);
  if (position < 0) return false;
  // Half of the time, flip one bit in what looks like text, which changes an entry's content but
  // leaves it parseable.
  const textPosition = dice[2] < 0.5 ? textBefore(content, position) : undefined;
  const at = textPosition ?? position;
  const bytes = textPosition === undefined ? 1 + Math.floor(dice[1] * lostBytesMax) : 1;
  repairs.damaged = name;
  cluster.repairing.add(name);
  cluster.checkers.consensus.exemptFromDurability.add(name);
  cluster.crash(name, 'kept');
  record(`${bytes} bytes of ${segment} of ${name} are gone, from byte ${at}`, name);
  if (textPosition === undefined) volume.overwrite(segment, at, new Uint8Array(bytes).fill(0xa5));
  else volume.flipBit(segment, 8 * textPosition);
  later(forMs / 4, `start ${name}`, () => cluster.restart(name));
  const poll = (): void => {
    if (repairs.damaged !== name) return;
    if (!isRepaired()) return cluster.world.after(pollEveryMs, `look at ${name}`, poll);
    repairs.damaged = undefined;
    record(`${name} has repaired its log`, name);
  };
  const isRepaired = (): boolean => {
    const engine = cluster.running(name)?.engine;
    // Wait until the repair is on disk, or the member would count as damaged again after a restart.
    if (engine === undefined || !engine.log.votesSettled) return false;
    return [0, ...engine.system.state.groups.map(({ id }) => id)].every(
      (id) => !engine.log.isSuspect(id),
    );
  };
  cluster.world.after(forMs / 4 + pollEveryMs, `look at ${name}`, poll);
  return true;
}

/**
 * The active segment and the end of its last batch. This is not the newest file, which is created
 * ahead of time and may hold stale batches from its previous use.
 */
function newestBatches(volume: SimVolume) {
  let found: { segment: string; content: Uint8Array; end: number } | undefined;
  let newest = -1;
  for (const segment of volume.files().filter((path) => /log\/.*\.log$/.test(path))) {
    const content = volume.content(segment);
    const first = batchAt(content, segmentHeaderBytes);
    if (first === undefined || first.number <= newest) continue;
    newest = first.number;
    let end = segmentHeaderBytes;
    for (let next = newest; ; next++) {
      const batch = batchAt(content, end);
      if (batch?.number !== next) break;
      end += batch.bytes;
    }
    found = { segment, content, end };
  }
  return found;
}

/** The number and size of the batch at a position, if there is one. */
function batchAt(content: Uint8Array, at: number): { number: number; bytes: number } | undefined {
  const header = readHead(content, at);
  return header?.kind === 'batch'
    ? { number: header.number, bytes: batchBytes(header) }
    : undefined;
}

/** The middle of the last run of printable bytes before a position. */
function textBefore(content: Uint8Array, position: number): number | undefined {
  let run = 0;
  for (let at = Math.min(position, content.length) - 1; at >= 0; at--) {
    run = content[at]! >= 0x20 && content[at]! < 0x7f ? run + 1 : 0;
    if (run === textBytes) return at + textBytes / 2;
  }
  return undefined;
}
