/**
 * Creates a member's directory from a backup. Its groups belong to a new cluster, in which all
 * initial members restore the same backup. The cluster's id is derived from the backup and from the
 * options that those members share, so members of the old cluster, or with another backup, cannot
 * join by mistake.
 */

import { QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { stringifyJson } from '../../base/json.ts';
import type { NamesOf } from '../../base/known-options.ts';
import type { BackupGroupHead, BackupHead } from '../../engine/backup/backup-format.ts';
import type { BackupFrame } from '../../engine/backup/backup-reader.ts';
import { isContent } from '../../engine/backup/backup-reader.ts';
import { entryFields, pairFields } from '../../engine/backup/contents.ts';
import { bootstrapState, clusterIdFrom, type Founder } from '../../engine/cluster/initial-state.ts';
import type { GroupRecord } from '../../engine/cluster/system-machine.ts';
import { isBeginning } from '../../engine/group/origin.ts';
import { encodeKeptState, GroupState } from '../../engine/group/state.ts';
import type { MemberLog } from '../../engine/log/member-log.ts';
import type { Ports } from '../../ports/ports.ts';
import { settled } from '../../ports/settled.ts';
import type { OrderedStore } from '../../ports/store.ts';
import { type ConfigurationState, emptyConfiguration } from '../../raft/configuration.ts';
import { type Entry, NO_MEMBER, type Position } from '../../raft/entry.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { checkPeers } from '../check-options.ts';
import type { DiskSession } from '../drivers/disk-session.ts';
import { kvStorePath, storePath } from '../groups/group-stores.ts';
import { checkGroupName } from '../groups/member-groups.ts';
import { memberOptionNames, type PeerOption } from '../options.ts';
import { type BackupSource, backupFrames, inspectBackup, summaries } from './backup-source.ts';
import { placeAnchor, storeGroup } from './clock-anchor.ts';
import {
  holdsKeys,
  type LastTimes,
  placeRaisedStore,
  type RevisionBumper,
} from './raised-store.ts';
import {
  type Raises,
  type RestoreBumps,
  raised,
  raisesByClock,
  revisionsSince,
  type StoreChanges,
} from './restore-bumps.ts';
import { foundRestoredMember } from './restored-member.ts';
import { restoredPosition, SnapshotPlacing } from './snapshot-placing.ts';

/** Options of `restoreMember()`. */
export interface RestoreMemberOptions extends RestoreBumps, StoreChanges {
  /** The backup. All initial members must restore the same one. */
  readonly from: BackupSource;
  /** The member's name. */
  readonly name: string;
  /** The initial members, including this one; the same list on each. Default: only this member. */
  readonly peers?: readonly PeerOption[];
  /** Distinguishes clusters restored from the same backup with the same names. Default: none. */
  readonly clusterToken?: string;
  /** The groups to restore, optionally renamed. Default: all, under their original names. */
  readonly groups?: readonly (string | { readonly from: string; readonly name: string })[];
}

export const restoreMemberOptionNames: NamesOf<RestoreMemberOptions> = {
  from: true,
  name: 'text',
  peers: memberOptionNames.peers,
  clusterToken: 'id',
  bumpRevision: 'number',
  markCompacted: 'boolean',
  bumpTerm: 'number',
  groups: 'list',
  keepTime: 'boolean',
  withoutAuth: 'boolean',
};

/** The result of `restoreMember()`. */
export interface RestoredMember {
  readonly clusterId: number;
  readonly memberId: number;
  readonly groups: readonly {
    readonly name: string;
    /** The group's name in the backup. */
    readonly from: string;
    readonly index: number;
    readonly term: number;
  }[];
}

/** A group selected from the backup, with its record in the new cluster. */
interface Chosen {
  readonly record: GroupRecord;
  readonly info: BackupGroupHead;
  /** What is added to its term. */
  readonly bumpTerm: number;
}

/** How a restore raises fencing tokens. Without it, the groups continue exactly where they were. */
export interface Raising {
  readonly bumper: RevisionBumper;
  /** Default: by the clock and the options. */
  readonly raises?: Raises;
}

/**
 * Restores a member into the ports' root directory, which must be empty.
 * @throws as documented on `restoreMember`
 */
export async function restoreMemberOn(
  ports: Pick<Ports, 'disk' | 'stores' | 'random' | 'crypto' | 'clock'>,
  options: RestoreMemberOptions,
  raising?: Raising,
): Promise<RestoredMember> {
  const { from, name, clusterToken = '', keepTime = false, withoutAuth = false } = options;
  checkPeers(name, options.peers);
  const summary = summaries.get(from);
  const info = summary ?? (await inspectBackup(from, ports.crypto.createSha256()));
  const founders: readonly Founder[] = options.peers ?? [{ name, address: '127.0.0.1:0' }];
  const names = chosenNames(options, info.groups);
  const held = [...names.keys()].map((old) => info.groups.find((each) => each.name === old)!);
  const frames = () => summary?.frames() ?? unchangedFrames(from, ports, info.sha256);
  const sourceOf = (group: BackupGroupHead) => ({
    group,
    stores: ports.stores,
    bumper: raising!.bumper,
    frames,
  });
  const rewritten = new Set<BackupGroupHead>();
  for (const group of raising ? held : [])
    if (await holdsKeys(sourceOf(group))) rewritten.add(group);
  const times = { savedMs: 'timeMs' in info ? info.timeMs : 0, nowMs: ports.clock.wallMs() };
  const raises = raising && (raising.raises ?? raisesFor(options, rewritten.size > 0, times));
  // Members that change the data in different ways must not form one cluster.
  const changes = [
    ...(raises ? [raises] : []),
    ...(keepTime || withoutAuth ? [keepTime, withoutAuth] : []),
  ];
  const token = stringifyJson([clusterToken, info.sha256, [...names], ...changes]);
  const initial = bootstrapState(founders, clusterIdFrom(token, founders));
  const voters = initial.members.map(({ id }) => id);
  const chosen = held.map((group, i): Chosen => {
    // A group whose log is complete from the first entry needs no saved state. Any other is marked
    // as restored, so that it cannot start without that state.
    const restored =
      !rewritten.has(group) && isBeginning(baseOf(group)) ? {} : { restored: info.sha256 };
    const record = { id: i + 1, name: names.get(group.name)!, voters, ...restored };
    const bumpTerm = raises ? raised(group.term, raises.term) - group.term : 0;
    return { info: group, record, bumpTerm };
  });
  const groups = chosen.map(({ record }) => record);
  const state = { ...initial, groups, nextGroupId: groups.length + 1 };
  const configuration = { ...emptyConfiguration, voters };
  await foundRestoredMember(ports, name, { state }, async (log, session) => {
    const { clusterId } = state;
    for (const { info: group, record, bumpTerm } of chosen) {
      if (!rewritten.has(group)) continue;
      const position = restoredPosition(group, bumpTerm);
      const metadata = { clusterId, group: record.id, configuration, ...position };
      let offsetMs: number | undefined;
      const onTimes = (last: LastTimes): void => {
        offsetMs = clockOffsetOf('timeMs' in info ? info : undefined, group, last);
      };
      await placeRaisedStore(
        { ...sourceOf(group), withoutAuth, onTimes },
        raises!.revision,
        new SnapshotPlacing(session, metadata),
      );
      if (offsetMs !== undefined && !keepTime) await placeAnchor(ports.disk, offsetMs, record.name);
    }
    const copied = chosen.filter((each) => !rewritten.has(each.info));
    if (copied.length === 0 && chosen.length > 0) return;
    const filling = new Filling({ ports, log, session, clusterId, configuration, chosen: copied });
    try {
      for await (const frame of frames()) {
        if (frame.kind === 'group') await filling.begin(frame.head.name);
        else if (frame.kind === 'group-end') await filling.end();
        else if (isContent(frame)) await filling.take(frame.kind, frame.content);
      }
    } finally {
      await filling.close();
    }
  });
  return {
    clusterId: state.clusterId,
    memberId: state.members.find((member) => member.name === name)!.id,
    groups: chosen.map(({ record, bumpTerm, info: { name: old, index, term } }) => {
      return { name: record.name, from: old, index, term: term + bumpTerm };
    }),
  };
}

/**
 * How far the wall clock was ahead of a store's cluster time. It depends only on the backup, so all
 * peers agree. The first leader counts the time since then, like any downtime.
 * @param head undefined for the backup in a bucket
 */
function clockOffsetOf(
  head: BackupHead | undefined,
  { name }: BackupGroupHead,
  { wallMs, clusterMs }: LastTimes,
): number | undefined {
  if (name === storeGroup && head?.clockOffsetMs !== undefined) return head.clockOffsetMs;
  // The last command may be later than the last logged time. Keys then expire late, and never early.
  const savedMs = Math.min(wallMs, head?.timeMs ?? wallMs);
  return savedMs > 0 ? Math.round(savedMs - clusterMs) : undefined;
}

/** @throws QuorateError `invalid-config` */
function raisesFor(
  options: RestoreMemberOptions,
  hasStore: boolean,
  { savedMs, nowMs }: { readonly savedMs: number; readonly nowMs: number },
): Raises {
  if ((options.peers?.length ?? 1) === 1) return raisesByClock({ savedMs, nowMs }, options);
  const raises = raisesByClock({ savedMs }, options);
  // An etcd snapshot has no time. A bump of an hour ago passes, since peers restore one by one.
  const bumpMin = (savedMs && revisionsSince(savedMs, nowMs - 3_600_000)) || 1;
  if (!hasStore || (options.bumpRevision ?? 0) >= bumpMin) return raises;
  const text = `several peers must raise the store's fencing tokens by the same amount, above those of any earlier restore: pass \`bumpRevision\` (--bump-revision) ${revisionsSince(savedMs, nowMs) || 1} on each, within an hour`;
  throw new QuorateError('invalid-config', text, { details: { setting: 'bumpRevision' } });
}

async function* unchangedFrames(
  from: BackupSource,
  { crypto }: Pick<Ports, 'crypto'>,
  sha256: string,
): AsyncGenerator<BackupFrame> {
  const end = yield* backupFrames(from, crypto.createSha256());
  if (end.sha256 === sha256) return;
  throw new QuorateError('backup-damaged', 'the backup was changed while it was read');
}

/**
 * Maps names in the backup to restored names.
 * @throws QuorateError `unknown-group`, `group-exists`, `invalid-name`
 */
function chosenNames(
  { groups }: RestoreMemberOptions,
  held: readonly BackupGroupHead[],
): ReadonlyMap<string, string> {
  const wanted = groups ?? held.map(({ name }) => name);
  const names = new Map(
    wanted.map((each) => (typeof each === 'string' ? [each, each] : [each.from, each.name])),
  );
  for (const [from, name] of names) {
    checkGroupName(name);
    if (held.some((group) => group.name === from)) continue;
    throw new QuorateError('unknown-group', `the backup has no group ${from}`);
  }
  if (new Set(names.values()).size < names.size) {
    throw new QuorateError('group-exists', 'two groups would have the same name');
  }
  return names;
}

/** The log position of the group's state, after which entries may follow. */
function baseOf(group: BackupGroupHead, bumpTerm = 0): Position {
  return group.source === 'directory' ? (group.base ?? group) : restoredPosition(group, bumpTerm);
}

interface FillingInit {
  readonly ports: Pick<Ports, 'stores'>;
  readonly log: MemberLog;
  readonly session: DiskSession;
  readonly clusterId: number;
  readonly configuration: ConfigurationState;
  readonly chosen: readonly Chosen[];
}

/**
 * Writes the groups to disk in sequence, each as a snapshot or as log entries and key-value pairs.
 */
class Filling {
  readonly #init: FillingInit;
  #chosen: Chosen | undefined;
  #placing: SnapshotPlacing | undefined;
  #entries: ReturnType<typeof entryFields> | undefined;
  #store: { readonly open: OrderedStore; readonly layered: LayeredStore } | undefined;
  #pairs = pairFields();
  #state: Uint8Array[] = [];
  #ticket = 0;

  constructor(init: FillingInit) {
    this.#init = init;
  }

  async begin(name: string): Promise<void> {
    const { chosen, session, clusterId, configuration } = this.#init;
    this.#chosen = chosen.find(({ info }) => info.name === name);
    if (this.#chosen === undefined) return;
    const { info, record, bumpTerm } = this.#chosen;
    const base = baseOf(info, bumpTerm);
    this.#entries = entryFields(base.index);
    this.#pairs = pairFields();
    this.#state = [];
    if (info.store !== undefined) {
      this.#store = await this.#openStore(info.store, record.name);
      this.#store.layered.beginRestore();
    } else if (!isBeginning(base)) {
      const metadata = { clusterId, group: record.id, configuration, ...base };
      this.#placing = new SnapshotPlacing(session, metadata);
    }
    if (info.source === 'directory') this.#append([], base);
  }

  async take(kind: string, content: Uint8Array): Promise<void> {
    if (this.#chosen === undefined) return;
    if (kind === 'entries') {
      const entries = [...this.#entries!.push(content)];
      if (entries.length > 0) this.#append(entries);
      await this.#flushed();
    } else if (kind === 'pairs') {
      const { layered } = this.#store!;
      for (const { key, value } of this.#pairs.push(content)) layered.put(key, value);
      await this.#init.session.run<null>((then) => layered.drain(then));
    } else if (this.#store !== undefined) {
      this.#state.push(content.slice());
    } else if (kind === 'engine' || kind === 'chunk') {
      await this.#placing!.write(kind, content);
    }
  }

  async end(): Promise<void> {
    if (this.#chosen === undefined) return;
    this.#entries!.finish();
    this.#pairs.finish();
    const { info, record } = this.#chosen;
    this.#chosen = undefined;
    await this.#placing?.finish();
    this.#placing = undefined;
    if (info.source === 'directory') {
      this.#init.log.keepCommit(record.id);
      await this.#flushed();
    }
    if (this.#store === undefined) return;
    const { layered } = this.#store;
    layered.endRestore();
    const state = new GroupState();
    state.decode(joinBytes(this.#state));
    const { configuration, session } = this.#init;
    const { index, term } = baseOf(info);
    const mark = {
      position: { index, term },
      state: encodeKeptState(record.id, configuration, state),
    };
    await session.run<null>((then) => layered.flush(mark, then));
    await this.close();
  }

  async close(): Promise<void> {
    const open = this.#store?.open;
    this.#store = undefined;
    if (open !== undefined) await new Promise<void>((resolve) => open.close(() => resolve()));
  }

  /** All initial members restore the same entries, so they count as committed. */
  #append(entries: readonly Entry[], base?: Position): void {
    const { log } = this.#init;
    const { id } = this.#chosen!.record;
    const last = entries.at(-1) ?? base!;
    const hardState = {
      term: last.term + this.#chosen!.bumpTerm,
      vote: NO_MEMBER,
      commit: last.index,
    };
    log.openGroup(id);
    const snapshot = base === undefined ? {} : { snapshot: base };
    this.#ticket = log.append({ group: id, entries, hardState, ...snapshot });
  }

  async #flushed(): Promise<void> {
    const { log, session } = this.#init;
    while (log.durableTicket < this.#ticket) {
      log.flush();
      if (log.fault !== undefined) throw log.fault;
      // A running member waits for space, but nothing frees any here.
      if (log.space === 'full')
        throw new QuorateError('disk-full', "not enough disk space to restore the backup's log");
      if (log.durableTicket < this.#ticket) await session.progress();
    }
  }

  async #openStore(kind: 'machine' | 'kv', name: string) {
    const path = kind === 'kv' ? kvStorePath(name) : storePath(name);
    const open = await settled<OrderedStore>((then) => this.#init.ports.stores.open(path, then));
    return { open, layered: new LayeredStore(open) };
  }
}
