/** The same watches on both servers. Their events are compared, but not how they are batched. */
import { expect } from 'vitest';
import { until } from '../../processes/waiting.ts';
import {
  type AnyRequest,
  type Call,
  comparable,
  type Json,
  type Login,
  type Side,
} from './side.ts';

/** A stream on each server. */
interface Streams {
  readonly calls: readonly Call[];
  readonly user: string;
  /** Quorate's token. */
  readonly token: string | undefined;
  creates: number;
}

export interface Watched {
  readonly streams: Streams;
  readonly id: string;
  readonly range: Json;
  /** Whose permissions keep it alive; empty if nobody's do. */
  user: string;
  /** The number of compactions before it began, if it began in the past. */
  readonly compactions: number | undefined;
}

export class Watches {
  readonly live = new Set<Watched>();
  readonly counts = { events: 0, rejected: 0, onOldStreams: 0, kept: 0, revoked: 0 };
  compactions = 0;
  readonly #sides: readonly Side[];
  readonly #streams: Streams[] = [];

  constructor(sides: readonly Side[]) {
    this.#sides = sides;
  }

  /** Creates a watch, with `reuse` on the user's last stream, whose login may be outdated. */
  async create(
    request: AnyRequest,
    { user, logins, reuse }: { user: string; logins: readonly Login[]; reuse: boolean },
  ): Promise<Watched | undefined> {
    let streams = this.#streams.findLast((each) => each.user === user);
    if (reuse && streams?.calls[0]?.send) {
      this.counts.onOldStreams++;
      for (const call of streams.calls) call.send!(request.json);
    } else {
      const calls = this.#sides.map((side, at) => side.open(request, logins[at]));
      streams = { calls, user, token: logins[1]!.token, creates: 0 };
      this.#streams.push(streams);
    }
    const { calls } = streams;
    const at = streams.creates++;
    const replies = () =>
      calls.map(({ messages }) => messages.filter((m) => m.created || m.code)[at]);
    for (const call of calls) call.stall(false);
    await soon('both to answer a watch request', () => replies().every(Boolean));
    const [theirs, ours] = replies() as [Json, Json];
    // Unlike etcd, Quorate ends a stream that begins with an invalid token.
    if (at === 0 && /invalid auth token/.test(ours.message)) {
      // etcd rejects a negative revision before it looks at the token.
      const isNegative = Number(request.json.create_request.start_revision) < 0;
      expect(theirs.cancel_reason).toContain(isNegative ? 'has been compacted' : ours.message);
      this.#streams.pop();
      for (const call of calls) call.close();
    } else expect(comparable('Watch', ours)).toBe(comparable('Watch', theirs));
    if (theirs.canceled) return void this.counts.rejected++;
    const { key = 'AA==', range_end = '', start_revision } = request.json.create_request;
    const compactions = start_revision === undefined ? undefined : this.compactions;
    const watched = {
      streams,
      id: theirs.watch_id ?? '0',
      range: { key, range_end },
      user,
      compactions,
    };
    this.live.add(watched);
    return watched;
  }

  /** Stops reading until the next comparison. */
  stall(): void {
    for (const { calls } of this.#streams) for (const call of calls) call.stall(true);
  }

  /** Waits until both servers have sent the same. */
  async compare(): Promise<void> {
    for (const { calls } of this.#streams) for (const call of calls) call.stall(false);
    for (const watched of this.live) {
      const isLevel = () => new Set(transcripts(watched).map(({ length }) => length)).size === 1;
      // If the wait fails, the comparison says more.
      await until(
        'the same number of events',
        () => isLevel() || this.#wasOvertaken(watched),
        20_000,
      ).catch(() => {});
      if (this.#wasOvertaken(watched)) {
        this.drop(watched);
        continue;
      }
      const [theirs, ours] = transcripts(watched).map((items) => comparable('Watch', items));
      expect(ours, `the watch of ${JSON.stringify(watched.range)}`).toBe(theirs);
      if (transcripts(watched)[0]!.at(-1)?.canceled) this.drop(watched);
    }
  }

  /** etcd catches a watch up only every 100 ms, so a compaction just after its start can still cancel it. */
  #wasOvertaken(watched: Watched): boolean {
    const [theirs] = transcripts(watched);
    const wasCompactedSince = this.compactions > (watched.compactions ?? Number.POSITIVE_INFINITY);
    return wasCompactedSince && theirs!.length === 1 && theirs![0]!.compact_revision !== undefined;
  }

  /** Unlike etcd, Quorate cancels a watch exactly if its user may no longer read the range. */
  async expectRevoked(mayRead: (watched: Watched) => Promise<boolean>): Promise<void> {
    for (const watched of this.live) {
      if (await mayRead(watched)) {
        this.counts.kept++;
        continue;
      }
      await until('a revoked watch to end', () => transcripts(watched)[1]!.at(-1)?.canceled);
      this.counts.revoked++;
      this.drop(watched);
    }
  }

  drop(watched: Watched): void {
    this.counts.events += transcripts(watched)[0]!.length;
    this.live.delete(watched);
    const { calls } = watched.streams;
    if (!calls[0]!.send) for (const call of calls) call.close();
  }
}

/** What each server has sent for a watch, after its creation. */
export function transcripts({ streams, id }: Watched): Json[][] {
  return streams.calls.map(({ messages }) =>
    messages
      .filter(({ watch_id = '0', created }) => watch_id === id && !created)
      .flatMap(({ header, watch_id, fragment, events, ...rest }) => events ?? [rest]),
  );
}

async function soon(what: string, condition: () => boolean): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 2));
  await until(what, condition);
}
