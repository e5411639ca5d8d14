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
}

export class Watches {
  readonly live = new Set<Watched>();
  readonly counts = { events: 0, rejected: 0, onOldStreams: 0, kept: 0, revoked: 0 };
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
      expect(theirs.cancel_reason).toContain(ours.message);
      this.#streams.pop();
      for (const call of calls) call.close();
    } else expect(comparable('Watch', ours)).toBe(comparable('Watch', theirs));
    if (theirs.canceled) return void this.counts.rejected++;
    const { key = 'AA==', range_end = '' } = request.json.create_request;
    const watched = { streams, id: theirs.watch_id ?? '0', range: { key, range_end }, user };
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
      await until('the same number of events', isLevel, 20_000).catch(() => {});
      const [theirs, ours] = transcripts(watched).map((items) => comparable('Watch', items));
      expect(ours, `the watch of ${JSON.stringify(watched.range)}`).toBe(theirs);
      if (transcripts(watched)[0]!.at(-1)?.canceled) this.drop(watched);
    }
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
