/**
 * Injects each kind of fault. Each function returns whether it injected anything: a fault is
 * skipped if, for example, another member has lost data or a membership change is in progress.
 */

import { healthyDisk } from '../disk-faults.ts';
import { healthyLink } from '../network.ts';
import { startClone } from './clone.ts';
import { loseTail } from './lost-tail.ts';
import type { FaultKind, PlannedFault } from './plan.ts';
import type { FaultContext } from './repairs.ts';

type InjectFault = (context: FaultContext, name: string, fault: PlannedFault) => boolean;

/** A scheduled crash happens within this many of the process's clock, disk and network calls. */
const crashCallsMax = 400;
/**
 * How many bytes at the log's end are never corrupted. There may be no later data yet to prove that
 * they were durable, so recovery could mistake the corruption for a torn write.
 */
const protectedTailBytes = 4096;
/** The maximum cluster size. */
const membersMax = 7;

const corruptionCodes = ['log-damaged', 'vote-damaged', 'identity-damaged', 'snapshot-damaged'];

export const kinds: Readonly<Record<FaultKind, InjectFault>> = {
  crash(context, name, { dice, forMs }) {
    const power = powerOf(dice[0]);
    context.record(`${name} crashes, power ${power}`, name);
    context.cluster.crash(name, power);
    startLater(context, name, forMs);
    return true;
  },
  'crash-at-step'(context, name, { dice, forMs }) {
    const { cluster } = context;
    if (!cluster.node(name).running) return false;
    const count = 1 + below(dice[0], crashCallsMax);
    const power = powerOf(dice[1]);
    context.record(`${name} will crash at call ${count}, power ${power}`, name);
    cluster.node(name).crashAtCall(count, { power });
    startLater(context, name, forMs);
    return true;
  },
  'crash-again'(context, name, { dice, forMs }) {
    const { cluster } = context;
    if (cluster.gone.has(name)) return false;
    context.record(`${name} crashes, and again while it recovers`, name);
    cluster.crash(name);
    cluster.restart(name);
    cluster.node(name).crashAtCall(1 + below(dice[0], 120));
    startLater(context, name, forMs);
    return true;
  },
  'power-cut'(context, _, { dice, forMs }) {
    const { cluster } = context;
    context.record('power is lost everywhere');
    for (const [at, name] of cluster.present.entries()) {
      cluster.crash(name);
      startLater(context, name, 20 + (forMs * ((at + dice[0]) % 1)) / 2 + at * 50 * dice[1]);
    }
    return true;
  },
  pause(context, name, { forMs }) {
    const node = context.cluster.node(name);
    if (!node.running) return false;
    context.record(`${name} is paused for ${forMs} ms`, name);
    node.pause();
    context.later(forMs, 'resume', () => node.resume());
    return true;
  },
  partition(context, name, { dice, forMs }) {
    const { cluster } = context;
    // The target's side of the partition has at least one member, and at most half of all members.
    const others = cluster.present.filter((each) => each !== name);
    const extra = below(dice[0], Math.max(1, Math.floor(cluster.present.length / 2)));
    const side = [name, ...others.slice(0, extra)];
    const rest = others.slice(extra);
    context.record(`the network is partitioned: ${side.join(' ')} | ${rest.join(' ')}`, name);
    cluster.world.network.partition(side, rest);
    healLater(context, forMs);
    return true;
  },
  'one-way-partition'(context, name, { dice, forMs }) {
    const { network } = context.cluster.world;
    const others = context.cluster.present.filter((each) => each !== name);
    const isInbound = dice[0] < 0.5;
    context.record(
      isInbound
        ? `inbound traffic to ${name} is dropped`
        : `outbound traffic from ${name} is dropped`,
      name,
    );
    if (isInbound) network.partition(others, [name], { oneWay: true });
    else network.partition([name], others, { oneWay: true });
    healLater(context, forMs);
    return true;
  },
  'isolate-leader'(context, _, { forMs }) {
    const { cluster } = context;
    const leader = leaderOf(context);
    if (leader === undefined) return false;
    context.record(`${leader}, the leader, is cut off`, leader);
    const others = cluster.present.filter((each) => each !== leader);
    cluster.world.network.partition([leader], others);
    // Long enough for a new leader to be elected and write while the old one believes it leads.
    healLater(context, 2_000 + forMs);
    return true;
  },
  clog(context, name, { dice, forMs }) {
    const other = otherThan(context, name, dice[0]);
    context.record(`traffic from ${name} to ${other} is delayed`, name);
    context.cluster.world.network.clog(name, other);
    healLater(context, forMs);
    return true;
  },
  'half-open'(context, name, { dice }) {
    // Leave one side holding connections that the other has dropped.
    const other = otherThan(context, name, dice[0]);
    const { network } = context.cluster.world;
    context.record(
      `connections between ${name} and ${other} break without ${other} noticing`,
      name,
    );
    network.cut(name, other);
    network.reset(name, other);
    healLater(context, 1 + 200 * dice[1]);
    return true;
  },
  'bad-network'(context, _, { dice, forMs }) {
    const { network } = context.cluster.world;
    context.record('the network delays, drops, duplicates and corrupts packets');
    network.setFaults({
      delayMs: [0.05, 1 + 30 * dice[0]],
      slowChance: 0.05,
      slowMs: [10, 300],
      lossChance: 0.1 * dice[1],
      duplicateChance: 0.05,
      flipChance: 0.006 * dice[2],
      resetChance: 0.006 * dice[0],
    });
    context.later(forMs, 'a good network', () => network.setFaults(healthyLink));
    return true;
  },
  clock(context, name, { dice, forMs }) {
    const { clocks } = context.cluster.node(name);
    clocks.rate = 0.5 + 1.5 * dice[0];
    clocks.jumpWall((dice[1] - 0.5) * 1e7);
    context.record(`the clock of ${name} runs at ${clocks.rate.toFixed(2)}, and jumps`, name);
    context.later(forMs, 'a good clock', () => {
      clocks.rate = 1;
    });
    return true;
  },
  'slow-disk'(context, name, { dice, forMs }) {
    const { volume } = context.cluster.node(name);
    context.record(`the disk of ${name} is slow`, name);
    const syncMs = [1, 1 + 100 * dice[0]] as const;
    volume.faults = { ...healthyDisk, syncMs, stallChance: 0.01, stallMs: [100, 3000] };
    context.later(forMs, 'a quick disk', () => {
      volume.faults = healthyDisk;
    });
    return true;
  },
  'broken-disk'(context, name, { dice, forMs }) {
    const { cluster } = context;
    const { volume } = cluster.node(name);
    context.record(`the disk of ${name} fails intermittently`, name);
    cluster.excuseDisk(name);
    const chance = 0.03 * dice[0];
    volume.faults = {
      ...healthyDisk,
      readErrorChance: chance,
      writeErrorChance: chance,
      syncErrorChance: chance,
      shortWriteChance: chance,
    };
    context.later(forMs, 'a good disk', () => {
      volume.faults = healthyDisk;
      cluster.restart(name);
    });
    return true;
  },
  'full-disk'(context, name, { forMs }) {
    const { cluster } = context;
    const { volume } = cluster.node(name);
    context.record(`the disk of ${name} is full`, name);
    cluster.excuseDisk(name);
    const before = volume.capacityBytes;
    volume.capacityBytes = volume.usedBytes;
    context.later(forMs, 'space on disk', () => {
      volume.capacityBytes = Math.max(before, volume.capacityBytes);
      cluster.restart(name);
    });
    return true;
  },
  'bit-rot'(context, name, { dice, forMs }) {
    const { cluster, repairs } = context;
    if (!mayDisrupt(context)) return false;
    const { volume } = cluster.node(name);
    const paths = volume.files().filter((path) => !path.endsWith('.tmp'));
    const path = paths[below(dice[0], paths.length)];
    if (path === undefined) return false;
    const size = endOf(volume.content(path));
    const corruptibleBytes = path.endsWith('.log') ? size - protectedTailBytes : size;
    if (corruptibleBytes < 1) return false;
    repairs.damaged = name;
    cluster.allowStopCodes(name, [...corruptionCodes, 'member-failed', 'machine-failed']);
    cluster.checkers.consensus.exemptFromDurability.add(name);
    cluster.crash(name, 'kept');
    const bit = below(dice[1], 8 * corruptibleBytes);
    context.record(`a bit flips in ${path} on ${name}, at byte ${Math.floor(bit / 8)}`, name);
    volume.flipBit(path, bit);
    context.later(forMs / 4, `start ${name}`, () => cluster.restart(name));
    // Replace the member whether or not it recovers, because its data cannot be trusted.
    cluster.world.after(forMs / 4 + 1_000, `replace ${name}`, () => repairs.replace(name));
    return true;
  },
  'misdirected-write'(context, name, { dice, forMs }) {
    const { cluster, repairs } = context;
    const { volume } = cluster.node(name);
    if (!mayDisrupt(context) || !cluster.node(name).running) return false;
    context.record(`disk writes of ${name} are misdirected`, name);
    repairs.damaged = name;
    cluster.allowStopCodes(name, [...corruptionCodes, 'member-failed', 'machine-failed']);
    cluster.excuseDisk(name);
    cluster.checkers.consensus.exemptFromDurability.add(name);
    volume.faults = { ...healthyDisk, misdirectedWriteChance: 0.02 + 0.3 * dice[0] };
    // Acknowledged writes may be lost, so the member must not restart with this disk.
    cluster.world.after(Math.min(forMs, 1_000), `replace ${name}`, () => {
      cluster.crash(name, 'lost');
      repairs.replace(name);
    });
    return true;
  },
  'lost-tail'(context, name, fault) {
    return mayDisrupt(context) && loseTail(context, name, fault);
  },
  restart(context, name, { forMs }) {
    closeAndRestart(context, name, forMs / 4);
    return true;
  },
  'rolling-restart'(context) {
    // Graceful restarts, one member at a time.
    context.record('all members are restarted, one after the other');
    for (const [at, name] of context.cluster.present.entries()) {
      context.later(at * 1_500, `restart ${name}`, () => closeAndRestart(context, name, 100));
    }
    return true;
  },
  'rolling-upgrade'(context, _, { dice, forMs }) {
    // Members restart in turn, gracefully or by a crash, so both versions run for a while.
    context.record('all members are upgraded, one after the other');
    for (const [at, name] of context.cluster.present.entries()) {
      context.later(at * (200 + forMs / 2), `upgrade ${name}`, () => {
        if (context.cluster.gone.has(name)) return;
        context.record(`${name} is upgraded`, name);
        context.cluster.upgraded.add(name);
        const isOpen = context.cluster.running(name) !== undefined;
        if (isOpen && dice[0] < 0.5) return closeAndRestart(context, name, 100);
        context.cluster.crash(name, powerOf(dice[1]));
        startLater(context, name, 100);
      });
    }
    return true;
  },
  join(context) {
    const { cluster, repairs } = context;
    if (!mayDisrupt(context) || cluster.present.length >= membersMax) return false;
    repairs.join();
    return true;
  },
  remove(context, name) {
    const { cluster, repairs } = context;
    if (!mayDisrupt(context) || cluster.present.length <= 3) return false;
    context.record(`${name} will be removed`, name);
    repairs.remove(name);
    return true;
  },
  replace(context, name) {
    if (!mayDisrupt(context)) return false;
    context.record(`${name} will be replaced`, name);
    context.repairs.replace(name);
    return true;
  },
  wipe(context, name, { forMs }) {
    const { cluster, repairs } = context;
    if (!mayDisrupt(context) || !repairs.isKnownToAll(name)) return false;
    context.record(`${name} is back with an empty disk`, name);
    repairs.damaged = name;
    cluster.allowStopCodes(name, [
      'wrong-incarnation',
      'removed-member',
      'name-taken',
      'member-failed',
    ]);
    cluster.checkers.consensus.exemptFromDurability.add(name);
    cluster.crash(name);
    cluster.node(name).volume.wipe();
    cluster.restart(name);
    cluster.world.after(forMs / 4 + 1_000, `replace ${name}`, () => repairs.replace(name));
    return true;
  },
  'old-backup'(context, name, { forMs }) {
    const { cluster, repairs } = context;
    if (!mayDisrupt(context)) return false;
    // A member's backup is started after the member was replaced, and must be rejected.
    context.record(`${name} is replaced; a backup of it will be started later`, name);
    const { volume } = cluster.node(name);
    const backup = volume.backup();
    cluster.checkers.consensus.exemptFromDurability.add(name);
    cluster.crash(name, 'kept');
    repairs.replace(name);
    const startBackup = (): void => {
      if (!context.active()) return;
      if (!repairs.idle) return cluster.world.after(500, 'backup', startBackup);
      const node = cluster.node(name);
      if (node.running) node.crash();
      volume.restore(backup);
      context.record(`the old backup of ${name} is started`, name);
      node.restart();
    };
    cluster.world.after(1_000 + forMs, 'backup', startBackup);
    return true;
  },
  clone: startClone,
  transfer(context, name) {
    const { cluster } = context;
    const incarnation = cluster.running(name);
    if (incarnation === undefined) return false;
    context.record(`${name} requests a leadership transfer`, name);
    const { member, engine } = incarnation;
    for (const { id } of engine.system.state.groups) {
      const group = engine.replica(id);
      if (group === undefined) continue;
      const deadlineMs = member.nowMs() + 1_000;
      const request = { type: 'transfer-leadership', group: id, target: 0, deadlineMs } as const;
      // Request the transfer, and ignore whether it succeeds.
      const transfer = member.requests.ask(
        {},
        (ticket) => member.dispatch({ ...request, ticket }),
        () => {},
      );
      transfer.catch(() => {});
    }
    return true;
  },
};

/** Whether it is safe now to destroy a member's data or change membership. */
function mayDisrupt({ cluster, repairs }: FaultContext): boolean {
  return repairs.idle && cluster.present.length >= 3;
}

function closeAndRestart(context: FaultContext, name: string, downMs: number): void {
  const { cluster } = context;
  const incarnation = cluster.running(name);
  if (incarnation === undefined || cluster.gone.has(name)) return;
  context.record(`${name} shuts down gracefully`, name);
  incarnation.member.close().then(
    () => startLater(context, name, downMs),
    () => {},
  );
}

function startLater({ cluster, later }: FaultContext, name: string, delayMs: number): void {
  later(delayMs, `start ${name}`, () => cluster.restart(name));
}

function healLater({ cluster, later, record }: FaultContext, delayMs: number): void {
  later(delayMs, 'heal', () => {
    record('the network is whole again');
    cluster.world.network.heal();
  });
}

/** The leader of the application's group (id 1) that has the highest term. */
export function leaderOf({ cluster }: Pick<FaultContext, 'cluster'>): string | undefined {
  const leading = cluster.present.flatMap((name) => {
    const core = cluster.running(name)?.engine.replica(1)?.raft.core;
    return core?.role === 'leader' ? [{ name, term: core.term }] : [];
  });
  return leading.sort((a, b) => b.term - a.term)[0]?.name;
}

function otherThan({ cluster }: FaultContext, name: string, fraction: number): string {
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
