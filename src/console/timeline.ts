/** Retains a member's recent events: leader changes, membership changes and logged warnings. */

import { isError } from '../base/type-checks.ts';
import type { Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import { loggable } from '../ports/log-fields.ts';
import type { LogFacts, Logger } from '../ports/logger.ts';
import type { TimelineEvent } from './protocol.ts';

const eventsMax = 60;
/** Repeats of a log message within this time are merged into one event with a count. */
const mergeWindowMs = 10_000;
/** The server's slow-request message. It is skipped because the member logs its own. */
const slowRequestMessage = 'request stats';
/** Limits per event: the number of structured log fields, and the length of each value. */
const fieldsMax = 8;
const textCharactersMax = 200;

export class Timeline {
  readonly #clock: Pick<Clock, 'wallMs'>;
  readonly #events: TimelineEvent[] = [];

  constructor(clock: Pick<Clock, 'wallMs'>) {
    this.#clock = clock;
  }

  /** Oldest first. */
  get events(): readonly TimelineEvent[] {
    return this.#events;
  }

  /** Records leader and membership changes. Returns a function that stops recording. */
  follow(member: Member, kv?: Pick<Kv, 'onLeadership'>): () => void {
    const names = (): Set<string> => new Set(member.members().map(({ name }) => name));
    let known = names();
    const stops = [
      member.onMembership(() => {
        const now = names();
        for (const name of now) if (!known.has(name)) this.#add('members', 'joined', { name });
        for (const name of known) if (!now.has(name)) this.#add('members', 'left', { name });
        known = now;
      }),
    ];
    let leader: bigint | undefined;
    let knownTerm = 0;
    const stopLeadership = kv?.onLeadership(({ isLeader, leaderId, term }) => {
      // The first leader that a member hears of may have been elected long before.
      const sawElection = leader !== undefined && (isLeader || knownTerm > 0) && term > knownTerm;
      const facts = { leader: String(leaderId), term };
      if (leaderId === 0n && leader) this.#add('leader', 'lost', facts);
      if (leaderId !== 0n && sawElection)
        this.#add('leader', 'elected', { ...facts, leaderName: leaderNameOf(member) });
      if (leaderId !== 0n) knownTerm = term;
      leader = leaderId;
    });
    if (stopLeadership !== undefined) stops.push(stopLeadership);
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** Wraps a logger so that its warnings and errors are also recorded in the timeline. */
  recording(logger: Logger): Logger {
    // `zap-logger.ts` skips stack frames with this function name when it looks for the caller.
    const recorded = (level: 'warn' | 'error', kind: 'warning' | 'error') =>
      function recordedLine(fields: LogFacts, message: string): void {
        if (message !== slowRequestMessage) add(kind, message, toPrimitives(loggable(fields)));
        logger[level](fields, message);
      };
    const add = this.#add.bind(this);
    return {
      debug: logger.debug.bind(logger),
      info: logger.info.bind(logger),
      warn: recorded('warn', 'warning'),
      error: recorded('error', 'error'),
      child: (fields) => this.recording(logger.child(fields)),
    };
  }

  #add(kind: TimelineEvent['kind'], text: string, fields: TimelineEvent['facts']): void {
    const atMs = Math.floor(this.#clock.wallMs());
    const isRepeat = (event: TimelineEvent): boolean =>
      event.kind === kind && event.text === text && atMs - event.atMs < mergeWindowMs;
    const repeatIndex =
      kind === 'leader' || kind === 'members' ? -1 : this.#events.findIndex(isRepeat);
    const times = 1 + (this.#events[repeatIndex]?.times ?? 0);
    if (repeatIndex >= 0) this.#events.splice(repeatIndex, 1);
    else if (this.#events.length >= eventsMax) this.#events.shift();
    this.#events.push({ atMs, kind, text, facts: fields, times });
  }
}

/** It is recorded with the event, because the member may be removed later. */
function leaderNameOf(member: Member): string {
  const group = member.engine.system.state.groups.find(({ name }) => name === 'kv');
  const leader = group && member.engine.replica(group.id)?.raft.core.leader;
  return member.members().find(({ id }) => id === leader)?.name ?? '';
}

/** Converts the first few log fields to JSON primitives. */
function toPrimitives(fields: LogFacts): TimelineEvent['facts'] {
  const entries = Object.entries(fields).slice(0, fieldsMax);
  return Object.fromEntries(
    entries.map(([name, value]) => {
      if (typeof value === 'number' || typeof value === 'boolean') return [name, value];
      return [name, textOf(value).slice(0, textCharactersMax)];
    }),
  );
}

function textOf(value: unknown): string {
  if (isError(value)) return value.message;
  if (typeof value !== 'object' || value === null) return String(value);
  try {
    return JSON.stringify(value);
  } catch {
    return String(value);
  }
}
