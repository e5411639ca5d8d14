/** Key-value services on real members, with shorthands for their requests. */
import { join } from 'node:path';
import { type TestCluster, testCluster } from '../../src/index.ts';
import type { Kv, WatchCreateRequest, WatchResponse, WatchStream } from '../../src/kv/api.ts';
import { type KvOptions, openKv } from '../../src/kv/open-kv.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { nodePorts } from '../../src/platform/node-ports.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { patienceMs, until } from '../processes/waiting.ts';

export interface KvCluster {
  readonly members: TestCluster;
  readonly kvs: Kv[];
  open(index: number): Promise<Kv>;
  leader(): Kv;
  close(): Promise<void>;
}

/**
 * Tests rely on a stable leader, and a leader steps down if it stalls for this long. This timeout
 * also bounds a lease keep-alive, and makes the minimum lease TTL 6 s.
 */
const electionTimeoutMs = 4_000;
const tickMs = 40;

export async function kvCluster(
  count: number,
  options: Partial<KvOptions> = {},
): Promise<KvCluster> {
  const directory = await temporaryDirectory();
  const settings = { electionTicks: electionTimeoutMs / tickMs };
  const pace = { logger: silentLogger, tickMs, settings };
  const members = await testCluster({ members: count, options: pace });
  const kvs: Kv[] = [];
  const cluster: KvCluster = {
    members,
    kvs,
    async open(index) {
      const member = members.members[index]!;
      const ports = nodePorts({
        dataDir: join(directory.path, String(index)),
        logger: silentLogger,
      });
      const base = { member, ports, logger: silentLogger, electionTimeoutMs };
      const kv = await openKv({ ...base, ...options });
      kvs[index] = kv;
      return kv;
    },
    leader: () => kvs.find((kv) => kv.isLeader)!,
    async close() {
      await Promise.all(kvs.map((kv) => kv.close()));
      await members.close();
      await directory.remove();
    },
  };
  await Promise.all(members.members.map((_, index) => cluster.open(index)));
  await until('a leader', () => kvs.some((kv) => kv.isLeader));
  return cluster;
}

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
export const text = (of: Uint8Array): string => new TextDecoder().decode(of);
export {
  deleteRequest as del,
  putRequest as put,
  rangeRequest as range,
  txnRequest as txn,
} from '../../src/mvcc/make-request.ts';

/** A watch stream that collects its responses. */
export class Watching {
  readonly responses: WatchResponse[] = [];
  readonly stream: WatchStream;
  ended: string | undefined;
  /** Set to false to simulate a client that stops reading. */
  open = true;
  #wake: () => void = () => {};

  constructor(kv: Kv, options: Parameters<Kv['watch']>[1] = {}) {
    this.stream = kv.watch(
      {
        send: (response) => {
          this.responses.push(response);
          this.#wake();
          return this.open;
        },
        ended: ({ code }) => {
          this.ended = code;
          this.#wake();
        },
      },
      options,
    );
  }

  create(key: string, more: Partial<WatchCreateRequest> = {}): this {
    this.stream.create({
      key: bytes(key),
      rangeEnd: new Uint8Array(),
      startRevision: 0,
      progressNotify: false,
      noPut: false,
      noDelete: false,
      prevKv: false,
      watchId: 0n,
      fragment: false,
      ...more,
    });
    return this;
  }

  /** All events so far, as `type key=value@revision`. */
  get events(): string[] {
    return this.responses.flatMap(({ events }) =>
      events.map(({ type, kv }) => `${type} ${text(kv.key)}=${text(kv.value)}@${kv.modRevision}`),
    );
  }

  async until(condition: (watching: this) => boolean, limitMs = patienceMs): Promise<void> {
    let late = false;
    const timer = setTimeout(() => {
      late = true;
      this.#wake();
    }, limitMs);
    try {
      while (!condition(this)) {
        if (late) throw new Error(`not so after ${limitMs} ms: ${this.events.join(', ')}`);
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    } finally {
      clearTimeout(timer);
    }
  }
}
