/** The surroundings of a unit test: an exact virtual clock, a bucket in memory, and a log. */
import { expect, it, vi } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import { type ClusterOptions, clusterSettings } from '../../../src/cluster/options.ts';
import { BucketAccess } from '../../../src/cluster/record/bucket-access.ts';
import {
  type ClusterRecord,
  firstRecord,
  RecordRepository,
  recordKey,
} from '../../../src/cluster/record/record.ts';
import type { Archive } from '../../../src/member/archive/archive.ts';
import type { Bucket } from '../../../src/ports/bucket.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import type { LogFacts, Logger } from '../../../src/ports/logger.ts';
import type { Ports } from '../../../src/ports/ports.ts';
import { sleep } from '../../../src/ports/sleep.ts';
import { World } from '../../../src/sim/world.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';
import { like, withFields } from './patterns.ts';

/** The wall time at which each test starts. */
export const startMs = Date.UTC(2026, 0, 1);
/** Not 0, so that a time cannot pass for a duration. */
export const bootMs = 100_000;
/** The record of store `s` and cluster 7, whose backup is `x`. */
export const recordOf = (fields: Partial<ClusterRecord> = {}): ClusterRecord => ({
  ...firstRecord('s', 7, 'x'),
  ...fields,
});
export const settingsOf = (cluster: ClusterOptions = {}) =>
  clusterSettings({ dataDir: 'data', cluster: { bucket: 'B', ...cluster } }, 'host');
export const hang = (): Promise<never> => new Promise(() => {});
export const down = (): Promise<never> => Promise.reject(new Error('down'));

export class Rig {
  readonly world = new World({ seed: 1 });
  readonly memory = new MemoryBucket();
  readonly stop = new CancelController();
  readonly clock = this.#exactClock();
  readonly logger = this.#recordingLogger();
  readonly ports: Ports;
  readonly records: RecordRepository;
  /** The bucket's requests, as `method key`. */
  readonly requests: string[] = [];
  /** Awaited before a request takes effect, so it can delay or fail that. */
  onRequest: ((request: string) => unknown) | undefined;
  /** The log lines since the last check, as `level: message field=value`. */
  readonly lines: string[] = [];
  /** The timers that have neither fired nor been cancelled. */
  readonly timers = new Set<object>();
  /** Added to the monotonic clock, as if the process had been paused. */
  pausedMs = 0;

  constructor() {
    let simulated: Ports | undefined;
    this.world.node('n').run((ports) => {
      simulated = ports;
    });
    this.world.runFor(bootMs);
    this.ports = { ...simulated!, clock: this.clock, logger: this.logger };
    const opened = { bucket: this.#observedBucket(), location: 'B', flags: ['--bucket', 'B'] };
    this.records = new RecordRepository(new BucketAccess(opened, this.ports));
  }

  get elapsedMs(): number {
    return this.world.nowMs - bootMs;
  }

  /** The record in the bucket. */
  get record(): ClusterRecord | undefined {
    const object = this.memory.objects.get(recordKey);
    return object && JSON.parse(new TextDecoder().decode(object.bytes));
  }

  /** Replaces the record, as another process would. */
  store(fields: Partial<ClusterRecord> = {}): ClusterRecord {
    const record = recordOf(fields);
    void this.memory.put(
      recordKey,
      encodeJson({ ...record, format: 1, serial: this.memory.writes + 1 }),
    );
    return record;
  }

  archive(id = 'x', keys: readonly string[] = []): Archive {
    return this.records.access.archive(id, keys);
  }

  keys(prefix: string): string[] {
    return [...this.memory.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  /** Applies a fault to the requests that contain this text. */
  on(text: string, fault: () => unknown): void {
    this.onRequest = (request) => request.includes(text) && fault();
  }

  heal(): void {
    this.onRequest = undefined;
  }

  /** Lets time pass, and then runs whatever is due at that instant. */
  async pass(durationMs = 0): Promise<void> {
    await sleep(this.clock, durationMs);
    for (let turn = 0; turn < 5; turn++) await sleep(this.clock, 0);
  }

  /** Lets time pass until the condition holds. */
  async until(condition: () => unknown, limitMs = 10_000): Promise<void> {
    for (const sinceMs = this.elapsedMs; !(await condition());) {
      const waitedMs = this.elapsedMs - sinceMs;
      if (waitedMs >= limitMs) throw new Error(`${condition} is still false after ${limitMs} ms`);
      await this.pass(Math.ceil((waitedMs + 1) / 50));
    }
  }

  /** How long it takes until the promise resolves. */
  async timed(promise: Promise<unknown>): Promise<number> {
    const sinceMs = this.elapsedMs;
    await promise;
    return Math.round(this.elapsedMs - sinceMs);
  }

  /** Checks all lines that were logged since the last check, with the patterns of {@link like}. */
  expectLog(...patterns: readonly string[]): void {
    expect(this.lines.splice(0)).toEqual(patterns.map(like));
  }

  /** Like {@link expectLog}, but other lines may occur too. */
  expectLine(pattern: string): void {
    expect(this.lines.splice(0)).toContainEqual(like(pattern));
  }

  /** The simulator's own timers are slightly late, which would blur every boundary. */
  #exactClock(): Clock {
    const after: Clock['after'] = (delayMs, callback) => {
      const timer = {};
      this.timers.add(timer);
      this.world.after(delayMs, 'timer', () => this.timers.delete(timer) && callback());
      return () => void this.timers.delete(timer);
    };
    return {
      monotonicMs: () => this.world.nowMs + this.pausedMs,
      wallMs: () => startMs + Math.floor(this.elapsedMs),
      after,
      endOfTurn: (callback) => after(0, callback),
      nextSlice: (callback) => after(0, callback),
    };
  }

  #recordingLogger(): Logger {
    const log = (level: string) => (fields: LogFacts, message: string) =>
      void this.lines.push(withFields(`${level}: ${message}`, fields));
    return {
      debug: log('debug'),
      info: log('info'),
      warn: log('warn'),
      error: log('error'),
      child: () => this.logger,
    };
  }

  #observedBucket(): Bucket {
    const { memory } = this;
    const send = async <Value>(request: string, effect: () => Promise<Value>) => {
      this.requests.push(request);
      await this.onRequest?.(request);
      return effect();
    };
    return {
      get: (key) => send(`get ${key}`, () => memory.get(key)),
      put: (key, bytes) => send(`put ${key}`, () => memory.put(key, bytes)),
      swap: (key, bytes, expected) => send(`swap ${key}`, () => memory.swap(key, bytes, expected)),
      list: (prefix) => send(`list ${prefix}`, () => memory.list(prefix)),
      delete: (key) => send(`delete ${key}`, () => memory.delete(key)),
    };
  }
}

/** Declares a test in which virtual time advances whenever the body waits. */
export function test(name: string, body: (rig: Rig) => Promise<void> | void): void {
  it(name, async () => {
    const rig = new Rig();
    let isDone = false;
    const running = Promise.resolve(rig).then(body);
    void Promise.allSettled([running]).then(() => {
      isDone = true;
    });
    try {
      await rig.world.settleUntil(() => isDone, { limitMs: 700_000 });
      await running;
    } finally {
      vi.restoreAllMocks();
    }
  });
}

/** Declares a test for each row. `%s` in the name stands for the row's key. */
export function cases<Row extends readonly unknown[]>(
  name: string,
  rows: Readonly<Record<string, Row>>,
  body: (rig: Rig, ...row: Row) => Promise<void> | void,
): void {
  for (const [key, row] of Object.entries(rows))
    test(name.replace('%s', key), (rig) => body(rig, ...row));
}
