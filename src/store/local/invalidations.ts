/** Replicates a cache's invalidations. Each overwrites one key, whose history every process follows. */

import { randomId } from '../../ports/random.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { putKey } from '../../primitives/keys.ts';
import * as is from '../../primitives/shape.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { keyBytes, keyText, namedKey } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';
import { jsonBytes } from '../values/formats.ts';
import { Feed, instantOf, msSince } from './feed.ts';
import { writePastQuota } from './past-quota.ts';

/** Undefined selects all values. */
export type Selection = Readonly<Record<'keys' | 'tags', readonly string[]>> | undefined;

const selectionShape = is.object({ keys: is.list(is.text), tags: is.list(is.text) });
/** A larger invalidation is sent as a `clear()`. */
const invalidationBytesMax = 256 * 1024;
/** Too short for a recovery, which could have lost an invalidation. */
const firstReadMsMax = 1_000;

export class Invalidations {
  readonly feed: Feed;
  readonly #core: Core;
  readonly #key: string;
  readonly #sender: string;
  /** Failed invalidations that no `clear()` has made up for. */
  #failures = 0;

  /** @param remove receives the invalidations of other processes */
  constructor(core: Core, name: string, staleMs: number, remove: (which: Selection) => void) {
    const { client, clock } = core;
    this.#core = core;
    this.#key = namedKey('cache', name);
    this.#sender = randomId(client.backend.random);
    const createdAt = instantOf(clock);
    const createdAfter = client.backend.currentRevision ?? client.seenRevision;
    this.feed = new Feed(client, {
      range: { key: keyBytes(this.#key), rangeEnd: new Uint8Array() },
      isSingleKey: true,
      staleMs,
      action: "follow a cache's invalidations",
      reset: ({ changedAt }) => {
        // Loads do not wait for the first read. They stay if the last invalidation preceded them all.
        const isFirst =
          this.feed.provenAt === createdAt && msSince(clock, createdAt) < firstReadMsMax;
        if (!isFirst || changedAt > createdAfter) remove(undefined);
      },
      apply: ({ kv }) => {
        const { sender, which } = parse(kv.value);
        if (sender !== this.#sender) remove(selectionShape(which) ? which : undefined);
      },
    });
    if (staleMs === 0) return;
    // An empty cache has missed nothing.
    this.feed.provenAt = createdAt;
    this.feed.start();
  }

  async send(which: Selection, options: CallOptions): Promise<void> {
    try {
      await this.#write(which, options);
    } catch (error) {
      if (this.#failures++ === 0) this.#clearLater();
      throw error;
    }
  }

  #clearLater(): void {
    const task = {
      action: 'clear a cache after a failed invalidation',
      fields: { key: this.#key },
    };
    void this.#core.client.persist(task, async () => {
      while (this.#failures > 0) {
        const covered = this.#failures;
        await this.#write(undefined, {});
        this.#failures -= covered;
      }
    });
  }

  async #write(which: Selection, options: CallOptions): Promise<void> {
    const body = jsonBytes({ sender: this.#sender, which });
    if (body.length > invalidationBytesMax) return this.#write(undefined, options);
    const key = fromText(this.#key);
    try {
      await this.#core.executor.run(putKey, [key, 0], options, [body]);
    } catch (error) {
      if (!hasCode(error, 'no-space')) throw error;
      await writePastQuota(this.#core, key, { changes: { puts: [key] } }, body, options);
    }
  }
}

/** Anything unreadable, such as an operator's deletion of the key, clears the cache. */
function parse(value: Uint8Array): { sender?: unknown; which?: unknown } {
  try {
    return Object(JSON.parse(keyText(value)));
  } catch {
    return {};
  }
}
