/**
 * Streams at most one update per second to each viewer. Reports are fetched only while there are
 * viewers, and are shared between them.
 */
import { QuorateError } from '../base/errors.ts';
import type { CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { PageRequest } from './exchange.ts';
import type { Fields } from './fields.ts';
import { type MemberReport, type Update, updateEveryMs, watchesMax } from './protocol.ts';
import { memberStates } from './report.ts';
import { Watching } from './watching.ts';

/** More do not fit; the page says so. */
const viewersMax = 100;
/** A viewer that has not taken so much yet is left out for once. */
const unsentBytesMax = 2 ** 20;

/** What viewers are told of. */
export interface ViewersHost {
  readonly member: Member;
  readonly kv?: Kv | undefined;
  readonly clock: Clock;
  /** What every member that answers says of itself. */
  reports(): Promise<readonly MemberReport[]>;
}

/** Finds out anew who a viewer is: rights may be taken away while somebody looks. */
export type Identify = () => Promise<CallOptions>;

const encoder = new TextEncoder();

export class Viewers {
  readonly #host: ViewersHost;
  readonly #open = new Set<PageRequest>();
  #latest:
    | { readonly atMs: number; readonly reports: Promise<readonly MemberReport[]> }
    | undefined;

  constructor(host: ViewersHost) {
    this.#host = host;
  }

  /** How many look. */
  get count(): number {
    return this.#open.size;
  }

  /** Sends updates until the viewer goes, or may not look any more. */
  async serve(request: PageRequest, fields: Fields, identify: Identify): Promise<void> {
    if (this.#open.size >= viewersMax) {
      throw new QuorateError(
        'too-many-requests',
        `this member already has the maximum of ${viewersMax} console viewers`,
      );
    }
    const { kv, clock } = this.#host;
    const options = await identify();
    const first = await this.#update(options);
    const ranges = fields.has('watch') ? fields.list('watch', watchesMax) : [];
    const watching =
      ranges.length === 0 || kv === undefined
        ? undefined
        : new Watching(
            kv,
            ranges.map((range) => ({ key: range.bytes('key'), rangeEnd: range.bytes('end') })),
            options,
          );
    this.#open.add(request);
    try {
      request.beginStream('text/event-stream');
      send(request, first);
      while (!request.signal.aborted) {
        await pause(clock, request);
        if (request.signal.aborted) return;
        if (request.exchange.bufferedBytes > unsentBytesMax) continue;
        // Taken before the check, so that nothing written after a revocation is sent.
        const changes = watching?.take();
        const update = await this.#update(await identify());
        send(request, changes === undefined ? update : { ...update, changes });
      }
    } catch (error) {
      if (!request.streaming) throw error;
      // The page asks anew, and is then told why it may not.
      request.exchange.end();
    } finally {
      this.#open.delete(request);
      watching?.close();
    }
  }

  close(): void {
    for (const { exchange } of this.#open) exchange.reset('none');
  }

  /** @throws what the store has against the viewer; `closing` */
  async #update(options: CallOptions): Promise<Update> {
    const { member, kv, clock } = this.#host;
    const members = await memberStates({ member, kv }, options);
    const status = await kv?.status(options);
    const nowMs = clock.monotonicMs();
    if (this.#latest === undefined || nowMs - this.#latest.atMs >= updateEveryMs / 2) {
      this.#latest = { atMs: nowMs, reports: this.#host.reports() };
    }
    const reports = await this.#latest.reports;
    const mayReadLogs = kv?.mayAdminister(options.caller) ?? true;
    return {
      atMs: Math.floor(clock.wallMs()),
      self: member.id,
      members,
      reports: mayReadLogs ? reports : reports.map(withoutLog),
      alarms: (status?.alarms ?? []).map(({ memberId, alarm }) => {
        return { member: String(memberId), alarm };
      }),
    };
  }
}

/** What members have logged may speak of others' doings. */
function withoutLog(report: MemberReport): MemberReport {
  const events = report.events.filter(({ kind }) => kind === 'leader' || kind === 'members');
  return { ...report, events };
}

function send({ exchange }: PageRequest, update: Update): void {
  exchange.write(encoder.encode(`data: ${JSON.stringify(update)}\n\n`));
}

/** Settles after the time between two updates, or when the viewer has gone. */
function pause(clock: Clock, { signal }: PageRequest): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      signal.removeEventListener('abort', done);
      resolve();
    };
    const cancel = clock.after(updateEveryMs, done);
    signal.addEventListener('abort', done);
  });
}
