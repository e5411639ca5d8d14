/** Makes log entries for the store's state machine: well-formed, extreme and malformed. */

import { durationMsMax } from '../../../../src/base/check-number.ts';
import { SeededRandom } from '../../../../src/base/seeded-random.ts';
import type { Command } from '../../../../src/kv/command.ts';
import { deleteRequest, putRequest } from '../../../../src/mvcc/make-request.ts';
import type { AppliedBatch } from '../../../../src/primitives/native/batch-runner.ts';
import { encodeKeys } from '../../../../src/primitives/native/expired-keys.ts';
import { encodeMessage, messageKinds } from '../../../../src/primitives/native/protocol.ts';
import { blobOf, cacheCommands, cacheQueries } from './cache-commands.ts';
import { derivedLike, packedId } from './item-ids.ts';
import { limitCommands } from './limit-commands.ts';
import { malform } from './malform.ts';
import { itemTraits, runCommands } from './run-commands.ts';
import { tenantCommands, tenantName } from './tenant-commands.ts';

type Call = [name: string, args: unknown, blobs: number];
type Maker = () => [args: unknown, blobs?: number];

export interface GeneratorOptions {
  /** The share of batches that repeat a call with a very long text hundreds of times. */
  readonly amplifying: number;
  /** Generates only input that release 0.3 stores unchanged: no overlong diagnostic text. */
  readonly released?: boolean;
}

const leases = ['a1', 'b2', 'c3'];

export class EntryGenerator {
  nowMs = Date.UTC(2027, 0, 1);
  readonly #random: SeededRandom;
  readonly #options: GeneratorOptions;
  readonly #claims: { queue: string; claim: { id: string; token: number } }[] = [];
  readonly #locks: [key: string, token: number][] = [];
  readonly #sent: Uint8Array[] = [];
  #client = 'c';
  #sequence = 0;
  #pushes = 0;
  #longLength = 0;

  constructor(seed: number, options: GeneratorOptions) {
    this.#random = new SeededRandom(seed);
    this.#options = options;
  }

  next(revision: number): Command {
    this.nowMs += this.#pick([0, 0, 1, 1, 7, 60, 60, 1_100]) + (this.#chance(0.01) ? 700_000 : 0);
    const id = BigInt(`0x${this.#pick(leases)}`);
    switch (this.below(40)) {
      case 0:
        return { type: 'lease-revoke', id };
      case 1:
      case 2:
        return { type: 'lease-grant', id, ttlSeconds: 10 };
      case 3:
        return { type: 'compact', revision: revision - this.below(5) };
      case 4:
        return putRequest(this.#key(), 'etcd');
      case 5:
        return deleteRequest(this.#key(), { end: this.#pick(['', 'quorate/lock0']) });
      case 6:
      case 7:
        if (!this.#options.released && this.#chance(0.1))
          return this.#entry('expire', encodeKeys([this.#key(), this.#key()]));
        return this.#entry(
          !this.#options.released && this.#chance(0.2) ? 'resume' : 'tick',
          new Uint8Array(0),
        );
      case 8:
        return this.#entry(
          'commands',
          this.#sent.length > 0 ? this.#pick(this.#sent) : this.#batch(),
        );
      case 9:
        return this.#entry('commands', this.#corrupt(this.#batch()));
      default:
        return this.#entry('commands', this.#batch());
    }
  }

  /** Remembers claims and locks, so that later calls get past their checks. */
  observe({ calls, results }: AppliedBatch): void {
    for (const [at, result] of results.entries()) {
      if (!Array.isArray(result)) continue;
      const [name, args] = calls[at]!;
      if (name === 'lock') this.#locks.push([(args as string[])[0]!, result[1]]);
      if (name !== 'claim') continue;
      for (const { id, token } of result[0]?.grants ?? [])
        this.#claims.push({ queue: (args as { queue: string }).queue, claim: { id, token } });
    }
    for (const list of [this.#claims, this.#locks]) list.splice(0, list.length - 8);
  }

  /** Queries about the same queues, topics and keys. */
  queries(): Call[] {
    const [queue, id, held, reverse] = [this.#queue(), this.#id(), this.#held(), this.#chance(0.5)];
    const state = this.#pick(['waiting', 'delayed', 'running', 'sleeping', 'completed', 'failed']);
    const page = { queue, state, limit: 5, cursor: this.#maybe(this.#text), reverse };
    const calls: [string, unknown][] = [
      ['get', this.#key()],
      ['key-inspect', { key: this.#key(), before: this.below(20) }],
      ['counter-get', 'quorate/counter/a'],
      ...cacheQueries((values) => this.#pick(values)),
      ['topic-read', { topic: this.#queue(), after: this.below(20) }],
      ['topic-follow', { topic: queue, after: this.below(20), mark: this.#maybe(this.#text) }],
      ['queue-stats', queue],
      ['queues', {}],
      ['tenant', { queue, tenant: 'a' }],
      ['tenants', { queue, limit: 2 }],
      ['items', { ...page, tenant: 'a' }],
      ['queue-ready', queue],
      ['queue-batch-ready', { queue, size: 2, awaitsUpload: false }],
      ['item', { queue, id }],
      ['items', page],
      ['outcomes', { queue, ids: [id], tickets: this.#newer(() => [this.#ticket()]) }],
      ['queue-regular-ready', queue],
      ['queue-startable', queue],
      ['claim-status', held],
      ['queue-finished', { queue, known: 0 }],
      ['workflows', queue],
      ['queue-lane-ready', { queue, version: 1 }],
      ['steps', held],
      ['steps', { ...held, after: this.below(3) }],
      ['journal', { queue, id, page: this.below(2) }],
      ['children-stopped', [{ queue, id }]],
      ['output-read', { queue, id, mark: '0', position: this.below(2) }],
      ['step-ended', { ...held, after: this.below(3) }],
    ];
    return calls.map(([name, args]) => [
      name,
      JSON.parse(JSON.stringify(this.#chance(0.1) ? malform(args, this.#random) : args)),
      0,
    ]);
  }

  below(count: number): number {
    return Math.floor(this.#random.fraction() * count);
  }

  #entry(action: 'tick' | 'resume' | 'expire' | 'commands', batch: Uint8Array): Command {
    const space = this.#chance(0.05) ? 1 + this.below(2) : 0;
    return { type: 'store', action, nowMs: this.nowMs - this.#pick([0, 0, 0, 500]), space, batch };
  }

  #batch(): Uint8Array {
    const amplifies = this.#chance(this.#options.amplifying);
    this.#longLength = amplifies ? 100_000 : 0;
    const calls: (Call | 0)[] = [];
    const blobs: Uint8Array[] = [];
    for (let left = amplifies ? 1 : 1 + this.below(12); left > 0; left--) {
      const [name, make] = this.#pick(this.#makers);
      const [args, count = 0] = make();
      const repeats = amplifies ? 999 : this.#chance(0.05) ? this.below(70) : 0;
      const isMalformed = !amplifies && this.#chance(0.08);
      calls.push([
        name,
        isMalformed ? malform(args, this.#random) : args,
        isMalformed ? this.below(3) : count,
      ]);
      for (let at = 0; at < repeats; at++) calls.push(0);
      for (let at = 0; at < count * (repeats + 1); at++)
        blobs.push(blobOf(name, amplifies ? 1 : this.#pick([0, 3, 3, 40, 1_500]), at + 10));
    }
    this.#longLength = 0;
    // Pipelined batches mostly come from the previous batch's client. Release 0.3 rejects them all.
    const unacknowledged = this.#maybe(() => this.#pick([1, 1, 2, 7, 8]));
    if (unacknowledged === undefined || this.#chance(0.1))
      this.#client = this.#pick(['c', 'd', `once${this.#sequence}`]);
    const header = {
      client: this.#client,
      unacknowledged: this.#options.released && this.#chance(0.9) ? undefined : unacknowledged,
      // Sometimes another batch reuses the number of the previous one.
      sequence: this.#chance(0.05) ? this.#sequence : ++this.#sequence,
      sinceMs: this.nowMs - this.#pick([0, 0, 0, 0, 0, 0, 0, 900_000, -900_000]),
      calls,
    };
    const json = JSON.stringify(this.#chance(0.02) ? malform(header, this.#random) : header);
    const batch = encodeMessage(messageKinds.commands, json, blobs);
    this.#sent.splice(0, this.#sent.push(batch) - 3);
    return batch;
  }

  readonly #text = (): string => {
    if (this.#longLength > 0 && this.#chance(0.7))
      return this.#pick(['\x01', 'x', 'é']).repeat(this.#longLength);
    const long = 'long'.repeat(this.#options.released ? 200 : 5_000);
    return this.#chance(0.01) ? long : this.#pick(['', 'a', 'b', '"1"', '\n', '\ufeff', '\udc00']);
  };
  readonly #duration = (): number => this.#pick([0, 1, 5, 100, 100, 2_000, durationMsMax]);
  readonly #fence = () => {
    const { queue, claim } = this.#held();
    const [key, token] = this.#lock();
    return this.#chance(0.5)
      ? { key, token }
      : { key: `quorate/queue/${queue}/waiting/${claim.id}`, token: claim.token };
  };
  readonly #retention = () => ({
    count: this.#pick([0, 2, 100]),
    ageMs: this.#duration(),
    bytes: this.#pick([0, 2_000, 1e9]),
  });
  readonly #push = () => ({
    queue: this.#queue(),
    id: this.#chance(0.6) ? this.#newId() : this.#id(),
    chosen: this.#maybe(() => true),
    delayMs: this.#maybe(this.#duration),
    priority: this.#maybe(() => this.#pick([0, 1, -1, 2 ** 31 - 1])),
    group: this.#maybe(() => this.#pick(['g', 'h'])),
    trace: this.#maybe(this.#text),
    ifExists: this.#newer(() => this.#pick(['replace', 'replace', 'replace-finished', 'throw'])),
    attemptsMax: this.#newer(() => this.#pick([1, 2, 99])),
    tenant: this.#newer(() => tenantName((values) => this.#pick(values))),
    delayMaxMs: this.#newer(() => this.#maybe(this.#duration)),
    ...this.#newer(() => itemTraits((count) => this.below(count))),
  });
  readonly #changes = () => ({
    puts: this.#maybe(() => [this.#key(), this.#key()]),
    deletes: this.#maybe(() => [this.#key(), this.#key()]),
    pushes: this.#maybe(() => [this.#push(), this.#push()]),
    ttlMs: this.#maybe(this.#duration),
    keepMs: this.#maybe(this.#duration),
    ttls: this.#newer(() => [[this.#key(), this.#duration()]]),
    messages: this.#newer(() => [this.#message()]),
    events: this.#newer(() => [this.#event(), this.#event()]),
  });
  readonly #message = () => ({
    topic: this.#queue(),
    retention: this.#retention(),
    removeAfterMs: this.#maybe(this.#duration),
  });
  readonly #event = () => ({
    ...this.#item(),
    name: this.#text(),
    value: this.#text(),
    idempotencyKey: this.#newer(() => 'k'),
  });
  readonly #step = () => ({
    kind: this.#pick(['step', 'sleep', 'wait']),
    name: this.#text(),
    occurrence: this.below(2),
    branch: this.#chance(0.3) ? this.#newer(() => this.#pick(['r/0/a', 'r/0/b', '/'])) : undefined,
  });
  readonly #policy = () => ({
    attempts: this.#pick([0, 1, 3, 3, 99]),
    retryMs: this.#duration(),
    visibilityMs: this.#pick([0, 50, 30_000, 30_000, durationMsMax]),
    isWorkflow: this.#newer(() => true),
    ...this.#newer(() => ({ version: 1 + this.below(2), crashes: this.below(3) })),
    unset: this.#newer(() => (this.#chance(0.4) ? this.below(8) : undefined)),
  });
  readonly #item = () => ({
    queue: this.#queue(),
    id: this.#id(),
    holding: this.#maybe(this.#fence),
  });
  readonly #hook: Maker = () => [
    { queue: this.#queue(), state: this.#pick(['failed', 'cancelled']) },
  ];
  readonly #claim: Maker = () => [
    {
      queue: this.#queue(),
      lease: this.#pick(leases),
      by: this.#text(),
      max: this.#pick([1, 3, 1_000]),
      policy: this.#policy(),
      isolation: this.below(3),
      takesTurns: this.#newer(() => true),
      longRunning: this.#newer(() => this.below(3)),
      graceMs: this.#newer(() => this.#duration()),
      backedUp: this.#newer(() => ({
        timeMs: this.nowMs - this.#pick([0, 100, 1e9]),
        sequence: this.below(20),
      })),
      batch: this.#newer(() => ({ size: this.#pick([1, 3]), waitMs: this.#pick([0, 0, 500]) })),
    },
  ];

  readonly #makers: readonly [string, Maker][] = [
    ['put', () => [[this.#key(), this.#duration()], 1]],
    ['push', () => [this.#push(), 1]],
    ['push', () => [this.#push(), 1]],
    [
      'write',
      () => [
        {
          changes: this.#changes(),
          holding: this.#maybe(this.#fence),
          unchanged: this.#maybe(() => [{ key: this.#key(), revision: 0 }]),
          counters: this.#maybe(() => [
            { key: this.#pick(['quorate/counter/a', '#format', this.#key()]), value: 0 },
          ]),
          exists: this.#maybe(() => this.#key()),
          completion: this.#maybe(() => true),
        },
        5,
      ],
    ],
    ['delete-range', () => [{ key: this.#key(), end: this.#chance(0.3) ? '\0' : this.#key() }]],
    ['counter-add', () => [['quorate/counter/a', this.#pick([1, -1, 2 ** 53 - 1])]]],
    ...cacheCommands((values) => this.#pick(values)),
    ...limitCommands(
      (values) => this.#pick(values),
      this.#duration,
      (count) => this.below(count),
    ),
    [
      'lock',
      () => [
        [
          this.#key(),
          this.#chance(0.5) ? 'me' : 'i'.repeat(this.#longLength),
          this.#pick(leases),
          this.below(3),
        ],
      ],
    ],
    [
      'try-lock',
      () => [
        [
          Array.from({ length: this.below(4) }, () =>
            this.#chance(0.1)
              ? this.#key()
              : `quorate/lock/${this.#pick([...'abcd'])}/${this.below(4)}~${1 + this.below(3)}`,
          ),
          this.#chance(0.5) ? 'me' : 'i'.repeat(this.#longLength),
          this.#pick(leases),
        ],
      ],
    ],
    ['unlock', () => [this.#lock()]],
    ['session', () => [{ lease: this.#pick(leases), ttlSeconds: 10 }]],
    ['claim', this.#claim],
    ['claim', this.#claim],
    [
      'complete',
      () => [
        { ...this.#held(), result: this.#maybe(this.#text), changes: this.#maybe(this.#changes) },
        5,
      ],
    ],
    [
      'fail',
      () => [
        {
          ...this.#held(),
          policy: this.#policy(),
          error: this.#text(),
          stack: this.#maybe(this.#text),
          errorDetails: this.#newer(this.#text),
          permanent: this.#maybe(() => true),
          jitter: this.#pick([0, 0.5, -1, 1e308]),
          step: this.#newer(this.#text),
          failure: this.#newer(this.#text),
          deadlines: this.#newer(() => [{ step: this.#step(), lostTo: this.below(3) }]),
        },
      ],
    ],
    ['release', () => [{ ...this.#held(), delayMs: this.#duration() }]],
    ['extend', () => [{ ...this.#held(), durationMs: this.#duration() }]],
    ['progress', () => [{ ...this.#held(), progress: this.#maybe(this.#text) }]],
    ...runCommands({
      held: () => this.#held(),
      step: () => this.#step(),
      text: () => this.#text(),
      duration: () => this.#duration(),
      changes: () => this.#changes(),
      push: () => this.#push(),
      maybe: (make) => this.#maybe(make),
      newer: (make) => this.#newer(make),
      below: (count) => this.below(count),
    }),
    ['resume', () => [{ queue: this.#queue(), id: this.#id(), lingerMs: this.#duration() }]],
    ['send', () => [{ ...this.#event(), seen: this.#newer(this.#text) }]],
    ['send-or-start', () => [{ ...this.#event(), start: this.#push() }, 1]],
    [
      'retry',
      () => [
        {
          ...this.#item(),
          from: this.#newer(this.#text),
          keys: this.#newer(() => this.#pick(['new', 'same'])),
        },
      ],
    ],
    ['discard', () => [{ ...this.#item(), seen: this.#newer(this.#text) }]],
    ['cancel', () => [{ ...this.#item(), seen: this.#newer(this.#text) }]],
    ['reschedule', () => [{ ...this.#item(), delayMs: this.#pick([0, 0, 1, 500, 60_000]) }]],
    [
      'purge',
      () => [
        {
          queue: this.#queue(),
          state: this.#pick(['waiting', 'delayed', 'sleeping', 'completed', 'failed', 'cancelled']),
          until: this.#maybe(this.#text),
          holding: this.#maybe(this.#fence),
        },
      ],
    ],
    ...tenantCommands({
      queue: () => this.#queue(),
      text: this.#text,
      duration: this.#duration,
      pick: (values) => this.#pick(values),
      maybe: (make) => this.#maybe(make),
    }),
    ['queue-hook', this.#hook],
    [
      'queue-hook-trim',
      () => [{ ...Object(this.#hook()[0]), calls: this.#pick(['delayed', 'waiting']) }],
    ],
    ['await', () => [{ queue: this.#queue(), ids: [this.#id(), this.#id()] }]],
    ['unawait', () => [{ queue: this.#queue(), tickets: [this.#ticket(), this.#ticket()] }]],
    [
      'queue-configure',
      () => [
        {
          queue: this.#queue(),
          settings: {
            concurrency: this.#maybe(() => this.#pick([0, 2, 1e9, 1e9])),
            groupConcurrency: this.#maybe(() => this.below(3)),
            rateLimit: this.#maybe(() => ({
              points: this.#pick([0, 2, 1e9]),
              perMs: this.#duration(),
            })),
            keepCompleted: this.#maybe(this.#retention),
            keepFailed: this.#maybe(this.#retention),
            keepOutput: this.#newer(this.#retention),
            hasOutput: this.#newer(() => true),
            versionTimeoutMs: this.#newer(this.#duration),
            paused: this.#maybe(() => this.#chance(0.2)),
          },
        },
      ],
    ],
    ['publish', () => [this.#message(), 1]],
    ['topic-offset', () => [this.#queue()]],
  ];

  #key(): string {
    const prefix = this.#pick([
      ...['app/', 'app/', 'secret/', '\0', '\xff', 'quorate/queue/'],
      ...['quorate/lock/a/', 'quorate/lock/a/', 'quorate/lock/b/'],
    ]);
    if (this.#longLength > 0) return prefix + this.#pick(['\x01', 'x']).repeat(this.#longLength);
    return prefix + 'k'.repeat(this.#chance(0.03) ? 2_500 : 0) + this.below(4);
  }

  /** Picks a plausible id of a `result()` ticket. Tickets and item claims share a counter. */
  #ticket(): number {
    return this.below(this.#held().claim.token + 1);
  }

  #queue(): string {
    if (this.#chance(0.04)) return this.#pick(['q%!f', 'q%!c']);
    return this.#chance(0.02) ? 'q'.repeat(3_072) : this.#pick(['p', 'q', 'q']);
  }

  #newId(): string {
    const id = packedId(++this.#pushes);
    return !this.#options.released && this.#pushes % 3 === 0 ? derivedLike(id) : id;
  }

  #id(): string {
    if (this.#chance(0.4)) return this.#held().claim.id;
    return this.#pick(['x', 'y', '\xff'.repeat(3_072), packedId(this.#pushes - this.below(9))]);
  }

  readonly #held = () => this.#pick(this.#claims) ?? { queue: 'q', claim: { id: 'x', token: 1 } };
  readonly #lock = (): [string, number] => this.#pick(this.#locks) ?? [this.#key(), 0];

  #corrupt(batch: Uint8Array): Uint8Array {
    if (this.#chance(0.1)) {
      const nested = `${'['.repeat(50_000)}${']'.repeat(50_000)}`;
      const head = `"client":"c","sequence":${++this.#sequence},"sinceMs":${this.nowMs}`;
      return encodeMessage(messageKinds.commands, `{${head},"calls":[["write",${nested},0],0,0]}`);
    }
    const bytes = batch.slice(0, this.#chance(0.3) ? this.below(batch.length) : batch.length);
    for (let left = this.below(4); left > 0; left--)
      bytes[this.below(bytes.length)] = this.below(256);
    return bytes;
  }

  #maybe<Value>(make: () => Value): Value | undefined {
    return this.#chance(0.3) ? make() : undefined;
  }

  /** Maybe generates an argument that was added after release 0.3, but never for that release. */
  #newer<Value>(make: () => Value): Value | undefined {
    return this.#options.released ? undefined : this.#maybe(make);
  }

  #chance(share: number): boolean {
    return this.#random.fraction() < share;
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[this.below(values.length)]!;
  }
}
