/**
 * What each kind of fault does. Each function returns whether it did anything: a fault is skipped if
 * too much is already damaged or in progress.
 */

import { healthyDisk } from '../disk-faults.ts';
import { healthyLink } from '../network.ts';
import { startClone } from './clone.ts';
import { loseTail } from './lost-tail.ts';
import type { FaultKind, PlannedFault } from './plan.ts';
import type { FaultGround } from './repairs.ts';

type Begin = (ground: FaultGround, name: string, fault: PlannedFault) => boolean;

/** The maximum number of port calls before a scheduled crash. */
const crashCallsMax = 400;
/**
 * The size of the log's tail, which is never corrupted: there may be no later data yet to prove
 * that it was durable.
 */
const unsealedBytes = 4096;
/** The maximum cluster size. */
const membersMax = 7;

const damageCodes = ['log-damaged', 'vote-damaged', 'identity-damaged', 'snapshot-damaged'];

export const kinds: Readonly<Record<FaultKind, Begin>> = {
  crash(ground, name, { dice, forMs }) {
    const power = powerOf(dice[0]);
    ground.tell(`${name} crashes, power ${power}`, name);
    ground.cluster.crash(name, power);
    startLater(ground, name, forMs);
    return true;
  },
  'crash-at-step'(ground, name, { dice, forMs }) {
    const { cluster } = ground;
    if (!cluster.node(name).running) return false;
    const count = 1 + below(dice[0], crashCallsMax);
    const power = powerOf(dice[1]);
    ground.tell(`${name} will crash at call ${count}, power ${power}`, name);
    cluster.node(name).crashAtCall(count, { power });
    startLater(ground, name, forMs);
    return true;
  },
  'crash-again'(ground, name, { dice, forMs }) {
    const { cluster } = ground;
    if (cluster.gone.has(name)) return false;
    ground.tell(`${name} crashes, and again while it recovers`, name);
    cluster.crash(name);
    cluster.restart(name);
    cluster.node(name).crashAtCall(1 + below(dice[0], 120));
    startLater(ground, name, forMs);
    return true;
  },
  'power-cut'(ground, _, { dice, forMs }) {
    const { cluster } = ground;
    ground.tell('power is lost everywhere');
    for (const [at, name] of cluster.present.entries()) {
      cluster.crash(name);
      startLater(ground, name, 20 + (forMs * ((at + dice[0]) % 1)) / 2 + at * 50 * dice[1]);
    }
    return true;
  },
  pause(ground, name, { forMs }) {
    const node = ground.cluster.node(name);
    if (!node.running) return false;
    ground.tell(`${name} is paused for ${forMs} ms`, name);
    node.pause();
    ground.later(forMs, 'resume', () => node.resume());
    return true;
  },
  partition(ground, name, { dice, forMs }) {
    const { cluster } = ground;
    // The target's side has at least one member, and at most half of them.
    const others = cluster.present.filter((each) => each !== name);
    const extra = below(dice[0], Math.max(1, Math.floor(cluster.present.length / 2)));
    const side = [name, ...others.slice(0, extra)];
    const rest = others.slice(extra);
    ground.tell(`the network is partitioned: ${side.join(' ')} | ${rest.join(' ')}`, name);
    cluster.world.network.partition(side, rest);
    healLater(ground, forMs);
    return true;
  },
  'one-way-partition'(ground, name, { dice, forMs }) {
    const { network } = ground.cluster.world;
    const others = ground.cluster.present.filter((each) => each !== name);
    const deaf = dice[0] < 0.5;
    ground.tell(
      deaf ? `inbound traffic to ${name} is dropped` : `outbound traffic from ${name} is dropped`,
      name,
    );
    if (deaf) network.partition(others, [name], { oneWay: true });
    else network.partition([name], others, { oneWay: true });
    healLater(ground, forMs);
    return true;
  },
  'isolate-leader'(ground, _, { forMs }) {
    const { cluster } = ground;
    const leader = leaderOf(ground);
    if (leader === undefined) return false;
    ground.tell(`${leader}, the leader, is cut off`, leader);
    const others = cluster.present.filter((each) => each !== leader);
    cluster.world.network.partition([leader], others);
    // Long enough for a new leader to be elected and write while the old one believes it leads.
    healLater(ground, 2_000 + forMs);
    return true;
  },
  clog(ground, name, { dice, forMs }) {
    const other = otherThan(ground, name, dice[0]);
    ground.tell(`traffic from ${name} to ${other} is delayed`, name);
    ground.cluster.world.network.clog(name, other);
    healLater(ground, forMs);
    return true;
  },
  'half-open'(ground, name, { dice }) {
    // One side still holds connections that the other has dropped.
    const other = otherThan(ground, name, dice[0]);
    const { network } = ground.cluster.world;
    ground.tell(`connections between ${name} and ${other} break without ${other} noticing`, name);
    network.cut(name, other);
    network.reset(name, other);
    healLater(ground, 1 + 200 * dice[1]);
    return true;
  },
  'bad-network'(ground, _, { dice, forMs }) {
    const { network } = ground.cluster.world;
    ground.tell('the network delays, drops, duplicates and corrupts packets');
    network.setFaults({
      delayMs: [0.05, 1 + 30 * dice[0]],
      slowChance: 0.05,
      slowMs: [10, 300],
      lossChance: 0.1 * dice[1],
      duplicateChance: 0.05,
      flipChance: 0.006 * dice[2],
      resetChance: 0.006 * dice[0],
    });
    ground.later(forMs, 'a good network', () => network.setFaults(healthyLink));
    return true;
  },
  clock(ground, name, { dice, forMs }) {
    const { clocks } = ground.cluster.node(name);
    clocks.rate = 0.5 + 1.5 * dice[0];
    clocks.jumpWall((dice[1] - 0.5) * 1e7);
    ground.tell(`the clock of ${name} runs at ${clocks.rate.toFixed(2)}, and jumps`, name);
    ground.later(forMs, 'a good clock', () => {
      clocks.rate = 1;
    });
    return true;
  },
  'slow-disk'(ground, name, { dice, forMs }) {
    const { volume } = ground.cluster.node(name);
    ground.tell(`the disk of ${name} is slow`, name);
    const syncMs = [1, 1 + 100 * dice[0]] as const;
    volume.faults = { ...healthyDisk, syncMs, stallChance: 0.01, stallMs: [100, 3000] };
    ground.later(forMs, 'a quick disk', () => {
      volume.faults = healthyDisk;
    });
    return true;
  },
  'broken-disk'(ground, name, { dice, forMs }) {
    const { cluster } = ground;
    const { volume } = cluster.node(name);
    ground.tell(`the disk of ${name} fails intermittently`, name);
    cluster.excuseDisk(name);
    const chance = 0.03 * dice[0];
    volume.faults = {
      ...healthyDisk,
      readErrorChance: chance,
      writeErrorChance: chance,
      syncErrorChance: chance,
      shortWriteChance: chance,
    };
    ground.later(forMs, 'a good disk', () => {
      volume.faults = healthyDisk;
      cluster.restart(name);
    });
    return true;
  },
  'full-disk'(ground, name, { forMs }) {
    const { cluster } = ground;
    const { volume } = cluster.node(name);
    ground.tell(`the disk of ${name} is full`, name);
    cluster.excuseDisk(name);
    const before = volume.capacityBytes;
    volume.capacityBytes = volume.usedBytes;
    ground.later(forMs, 'space on disk', () => {
      volume.capacityBytes = Math.max(before, volume.capacityBytes);
      cluster.restart(name);
    });
    return true;
  },
  'bit-rot'(ground, name, { dice, forMs }) {
    const { cluster, repairs } = ground;
    if (!mayLose(ground)) return false;
    const { volume } = cluster.node(name);
    const paths = volume.files().filter((path) => !path.endsWith('.tmp'));
    const path = paths[below(dice[0], paths.length)];
    if (path === undefined) return false;
    const size = endOf(volume.content(path));
    const sound = path.endsWith('.log') ? size - unsealedBytes : size;
    if (sound < 1) return false;
    repairs.damaged = name;
    cluster.excuse(name, [...damageCodes, 'member-failed', 'machine-failed']);
    cluster.checkers.consensus.forgiven.add(name);
    cluster.crash(name, 'kept');
    const bit = below(dice[1], 8 * sound);
    ground.tell(`a bit flips in ${path} on ${name}, at byte ${Math.floor(bit / 8)}`, name);
    volume.flipBit(path, bit);
    ground.later(forMs / 4, `start ${name}`, () => cluster.restart(name));
    // Replace it whether or not it recovers, because its data cannot be trusted.
    cluster.world.after(forMs / 4 + 1_000, `replace ${name}`, () => repairs.replace(name));
    return true;
  },
  'misdirected-write'(ground, name, { dice, forMs }) {
    const { cluster, repairs } = ground;
    const { volume } = cluster.node(name);
    if (!mayLose(ground) || !cluster.node(name).running) return false;
    ground.tell(`disk writes of ${name} are misdirected`, name);
    repairs.damaged = name;
    cluster.excuse(name, [...damageCodes, 'member-failed', 'machine-failed']);
    cluster.excuseDisk(name);
    cluster.checkers.consensus.forgiven.add(name);
    volume.faults = { ...healthyDisk, misdirectedWriteChance: 0.02 + 0.3 * dice[0] };
    // Acknowledged writes may be lost, so it must not restart with this disk.
    cluster.world.after(Math.min(forMs, 1_000), `replace ${name}`, () => {
      cluster.crash(name, 'lost');
      repairs.replace(name);
    });
    return true;
  },
  'lost-tail'(ground, name, fault) {
    return mayLose(ground) && loseTail(ground, name, fault);
  },
  restart(ground, name, { forMs }) {
    closeAndRestart(ground, name, forMs / 4);
    return true;
  },
  'rolling-restart'(ground) {
    // Graceful restarts, one member at a time.
    ground.tell('all members are restarted, one after the other');
    for (const [at, name] of ground.cluster.present.entries()) {
      ground.later(at * 1_500, `restart ${name}`, () => closeAndRestart(ground, name, 100));
    }
    return true;
  },
  'rolling-upgrade'(ground, _, { dice, forMs }) {
    // Members restart in turn, gracefully or by a crash, so both versions run for a while.
    ground.tell('all members are upgraded, one after the other');
    for (const [at, name] of ground.cluster.present.entries()) {
      ground.later(at * (200 + forMs / 2), `upgrade ${name}`, () => {
        if (ground.cluster.gone.has(name)) return;
        ground.tell(`${name} is upgraded`, name);
        ground.cluster.upgraded.add(name);
        const isOpen = ground.cluster.running(name) !== undefined;
        if (isOpen && dice[0] < 0.5) return closeAndRestart(ground, name, 100);
        ground.cluster.crash(name, powerOf(dice[1]));
        startLater(ground, name, 100);
      });
    }
    return true;
  },
  join(ground) {
    const { cluster, repairs } = ground;
    if (!mayLose(ground) || cluster.present.length >= membersMax) return false;
    repairs.join();
    return true;
  },
  remove(ground, name) {
    const { cluster, repairs } = ground;
    if (!mayLose(ground) || cluster.present.length <= 3) return false;
    ground.tell(`${name} will be removed`, name);
    repairs.remove(name);
    return true;
  },
  replace(ground, name) {
    if (!mayLose(ground)) return false;
    ground.tell(`${name} will be replaced`, name);
    ground.repairs.replace(name);
    return true;
  },
  wipe(ground, name, { forMs }) {
    const { cluster, repairs } = ground;
    if (!mayLose(ground) || !repairs.isKnownToAll(name)) return false;
    ground.tell(`${name} is back with an empty disk`, name);
    repairs.damaged = name;
    cluster.excuse(name, ['wrong-incarnation', 'removed-member', 'name-taken', 'member-failed']);
    cluster.checkers.consensus.forgiven.add(name);
    cluster.crash(name);
    cluster.node(name).volume.wipe();
    cluster.restart(name);
    cluster.world.after(forMs / 4 + 1_000, `replace ${name}`, () => repairs.replace(name));
    return true;
  },
  'old-backup'(ground, name, { forMs }) {
    const { cluster, repairs } = ground;
    if (!mayLose(ground)) return false;
    // A member's backup is started after the member was replaced, and must be rejected.
    ground.tell(`${name} is replaced; a backup of it will be started later`, name);
    const { volume } = cluster.node(name);
    const backup = volume.backup();
    cluster.checkers.consensus.forgiven.add(name);
    cluster.crash(name, 'kept');
    repairs.replace(name);
    const comeBack = (): void => {
      if (!ground.active()) return;
      if (!repairs.idle) return cluster.world.after(500, 'backup', comeBack);
      const node = cluster.node(name);
      if (node.running) node.crash();
      volume.restore(backup);
      ground.tell(`the old backup of ${name} is started`, name);
      node.restart();
    };
    cluster.world.after(1_000 + forMs, 'backup', comeBack);
    return true;
  },
  clone: startClone,
  transfer(ground, name) {
    const { cluster } = ground;
    const life = cluster.running(name);
    if (life === undefined) return false;
    ground.tell(`${name} requests a leadership transfer`, name);
    const { member, engine } = life;
    for (const { id } of engine.system.state.groups) {
      const group = engine.replica(id);
      if (group === undefined) continue;
      const deadlineMs = member.nowMs() + 1_000;
      const request = { type: 'transfer-leadership', group: id, target: 0, deadlineMs } as const;
      // The result is ignored.
      const asked = member.requests.ask(
        {},
        (ticket) => member.dispatch({ ...request, ticket }),
        () => {},
      );
      asked.catch(() => {});
    }
    return true;
  },
};

/** Whether it is safe now to destroy a member's data or change membership. */
function mayLose({ cluster, repairs }: FaultGround): boolean {
  return repairs.idle && cluster.present.length >= 3;
}

function closeAndRestart(ground: FaultGround, name: string, downMs: number): void {
  const { cluster } = ground;
  const life = cluster.running(name);
  if (life === undefined || cluster.gone.has(name)) return;
  ground.tell(`${name} shuts down gracefully`, name);
  life.member.close().then(
    () => startLater(ground, name, downMs),
    () => {},
  );
}

function startLater({ cluster, later }: FaultGround, name: string, delayMs: number): void {
  later(delayMs, `start ${name}`, () => cluster.restart(name));
}

function healLater({ cluster, later, tell }: FaultGround, delayMs: number): void {
  later(delayMs, 'heal', () => {
    tell('the network is whole again');
    cluster.world.network.heal();
  });
}

/** The leader of group 1 with the highest term. */
export function leaderOf({ cluster }: Pick<FaultGround, 'cluster'>): string | undefined {
  const leading = cluster.present.flatMap((name) => {
    const core = cluster.running(name)?.engine.replica(1)?.raft.core;
    return core?.role === 'leader' ? [{ name, term: core.term }] : [];
  });
  return leading.sort((a, b) => b.term - a.term)[0]?.name;
}

function otherThan({ cluster }: FaultGround, name: string, fraction: number): string {
  const others = cluster.present.filter((each) => each !== name);
  return others[below(fraction, others.length)] ?? name;
}

function powerOf(fraction: number): 'lost' | 'kept' {
  return fraction < 0.5 ? 'lost' : 'kept';
}

function below(fraction: number, limit: number): number {
  return Math.floor(fraction * limit);
}

/** The end of a preallocated file's content. */
function endOf(content: Uint8Array): number {
  let end = content.length;
  while (end > 0 && content[end - 1] === 0) end--;
  return end;
}
