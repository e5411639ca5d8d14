/** Retains a member's recent events: leader changes, membership changes and logged warnings. */

import { isError } from '../base/type-checks.ts';
import type { Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { LogFacts, Logger } from '../ports/logger.ts';
import type { TimelineEvent } from './protocol.ts';

const eventsMax = 60;
/** What is said again so soon is told once, with how often it was. */
const togetherMs = 10_000;
/** The server's line about a request that took long: the member has one of its own for those. */
const toldByMember = 'request stats';
/** Of each event; longer texts are cut. */
const factsMax = 8;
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

  /** Listens to changes of leader and of members; returns how to stop that. */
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
    let leader = 0n;
    const led = kv?.onLeadership(({ leaderId, term }) => {
      if (leaderId === leader) return;
      leader = leaderId;
      this.#add('leader', leaderId === 0n ? 'lost' : 'elected', { leader: String(leaderId), term });
    });
    if (led !== undefined) stops.push(led);
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** A logger that says the same as another, and whose warnings are kept here too. */
  recording(logger: Logger): Logger {
    // The name tells loggers that look for who writes a line to look further: see `zap-logger.ts`.
    const recorded = (level: 'warn' | 'error', kind: 'warning' | 'error') =>
      function recordedLine(facts: LogFacts, message: string): void {
        if (message !== toldByMember) add(kind, message, plain(facts));
        logger[level](facts, message);
      };
    const add = this.#add.bind(this);
    return {
      debug: logger.debug.bind(logger),
      info: logger.info.bind(logger),
      warn: recorded('warn', 'warning'),
      error: recorded('error', 'error'),
      child: (facts) => this.recording(logger.child(facts)),
    };
  }

  #add(kind: TimelineEvent['kind'], text: string, facts: TimelineEvent['facts']): void {
    const atMs = Math.floor(this.#clock.wallMs());
    const isSaidAgain = (event: TimelineEvent): boolean =>
      event.kind === kind && event.text === text && atMs - event.atMs < togetherMs;
    const before =
      kind === 'leader' || kind === 'members' ? -1 : this.#events.findIndex(isSaidAgain);
    const times = 1 + (this.#events[before]?.times ?? 0);
    if (before >= 0) this.#events.splice(before, 1);
    else if (this.#events.length >= eventsMax) this.#events.shift();
    this.#events.push({ atMs, kind, text, facts, times });
  }
}

/** The first few facts, in a form that can travel. */
function plain(facts: LogFacts): TimelineEvent['facts'] {
  const entries = Object.entries(facts).slice(0, factsMax);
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
