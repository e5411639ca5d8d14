/**
 * What one claim has written and the store does not have yet. Its chunks and voids leave in order, one
 * append at a time. The buffers of a store leave together, so that they share a log entry.
 */
import { joinBytes } from '../../base/join-bytes.ts';
import { outputBytesMax, outputSizeMax, overhead } from '../../primitives/output/output-log.ts';
import {
  type Append,
  appendOutput,
  outputFeature,
  outputTooLarge,
} from '../../primitives/output/rules.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import { hasCode, isTransient, mayBeApplied } from '../backends/calls/failures.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { perStore } from '../runtime/per-store.ts';
import * as formats from '../values/formats.ts';

/** A log entry costs as much CPU time as dozens of chunks, so busy writers send one only this often. */
const sendEveryMs = 75;
/** Writers wait beyond this size. It also ends an append. */
const bufferSizeMax = 256 * 1024;
/** The memory that a buffered chunk takes besides its bytes, at least. */
const entryBytes = 64;

/** The attempt that holds the claim. */
export interface BufferHost {
  readonly context: QueueContext;
  readonly claim: ClaimRef;
  readonly logFields: Record<string, unknown>;
  readonly steps: { progressed(): void } | undefined;
  /** Called when the store has restarted the item's visibility timeout. */
  renewed(): void;
  /** Called when the worker learns that it no longer holds the item. */
  lose(cancelled: boolean): void;
}

/** One attempt of a handler or step. Once it has a failure, its remaining chunks are dropped. */
export interface Source {
  readonly name: string;
  failure: { readonly error: unknown } | undefined;
}

/** A chunk or, without bytes, the voiding of its source. */
interface Entry {
  readonly source: Source;
  readonly bytes: Uint8Array | undefined;
}

const sizeOf = ({ bytes }: Entry): number => (bytes?.length ?? 0) + overhead.chunk;

/** These leave no doubt that an append changed nothing, and concern only its chunks. */
const refusals = [
  'no-space',
  'output-too-large',
  'request-too-large',
  'native-store-required',
] as const;

class Outbox {
  readonly #core: Core;
  readonly #waiting = new Set<OutputBuffer>();
  #sentMs = Number.NEGATIVE_INFINITY;

  constructor(core: Core) {
    this.#core = core;
  }

  add(buffer: OutputBuffer): void {
    if (this.#waiting.has(buffer) || this.#waiting.add(buffer).size > 1) return;
    const { clock, client } = this.#core;
    const everyMs = client.backend.hasManualClock ? 0 : sendEveryMs;
    const delayMs = Math.max(0, this.#sentMs + everyMs - clock.monotonicMs());
    // The timer serves all jobs, so it must not keep the first one's context.
    handlerContext.detached(() => client.rest(delayMs).then(() => this.#send()));
  }

  #send(): void {
    this.#sentMs = this.#core.clock.monotonicMs();
    const buffers = [...this.#waiting];
    this.#waiting.clear();
    for (const buffer of buffers) buffer.hurry();
  }
}

const outboxOf = perStore((core) => new Outbox(core));

export class OutputBuffer {
  /** Set once the claim can write nothing more. */
  failure: Source['failure'];
  readonly #host: BufferHost;
  readonly #outbox: Outbox;
  /** Those of the append in flight come first. */
  readonly #entries: Entry[] = [];
  #size = 0;
  /** How many entries have left `#entries`, and how many must have without further delay. */
  #done = 0;
  #due = 0;
  #appends = 0;
  #storedBytes = 0;
  #isSending = false;
  #nextAppend: PromiseWithResolvers<void> | undefined;

  constructor(host: BufferHost) {
    this.#host = host;
    this.#outbox = outboxOf(host.context.core);
  }

  /** A store that has lost acknowledged appends in a recovery takes this claim for ended. */
  get claim(): ClaimRef {
    const { claim } = this.#host;
    return this.#appends === 0 ? claim : { ...claim, appends: this.#appends };
  }

  /** Near the limit there is no room, so that the `write()` that passes it rejects. */
  get isFull(): boolean {
    return this.#size > Math.max(0, Math.min(bufferSizeMax, outputBytesMax - this.#storedBytes));
  }

  add(source: Source, bytes: Uint8Array | undefined): void {
    const entry = { source, bytes };
    // Only a writer that does not await its writes gets this far.
    const heldBytes = this.#size + this.#entries.length * entryBytes;
    if (bytes !== undefined && heldBytes + bytes.length > outputSizeMax)
      source.failure ??= { error: outputTooLarge(this.#host.claim.id) };
    if (bytes !== undefined && source.failure !== undefined) return;
    this.#entries.push(entry);
    this.#size += sizeOf(entry);
    if (this.isFull) this.hurry();
    else this.#outbox.add(this);
  }

  /** Sends what has been added so far, as soon as possible. */
  hurry(): void {
    this.#due = this.#done + this.#entries.length;
    if (!this.#isSending && this.#done < this.#due) handlerContext.detached(() => this.#sendDue());
  }

  /** Resolves once the store has taken or refused all that has been added so far. */
  async flush(): Promise<void> {
    this.hurry();
    for (const due = this.#due; this.#done < due;) {
      this.#nextAppend ??= Promise.withResolvers();
      await this.#nextAppend.promise;
    }
  }

  async #sendDue(): Promise<void> {
    this.#isSending = true;
    while (this.#done < this.#due) {
      const { requestBytesMax } = this.#host.context.core.executor.cluster;
      const sizeMax = Math.min(bufferSizeMax, requestBytesMax / 4);
      let [count, size] = [0, 0];
      for (const entry of this.#entries) {
        // A large chunk may fit in a request only by itself.
        if (count > 0 && (size >= sizeMax || sizeOf(entry) > sizeMax)) break;
        size += sizeOf(entry);
        count++;
      }
      await this.#send(this.#entries.slice(0, count));
      this.#entries.splice(0, count);
      this.#size -= size;
      this.#done += count;
      this.#nextAppend?.resolve();
      this.#nextAppend = undefined;
    }
    this.#isSending = false;
  }

  /** Never rejects: it gives the error to the sources of the chunks. */
  async #send(entries: readonly Entry[]): Promise<void> {
    const voids = entries.filter(({ bytes }) => bytes === undefined);
    const chunks = entries.filter(({ bytes, source }) => bytes && source.failure === undefined);
    if (voids.length + chunks.length === 0) return;
    try {
      if (this.failure !== undefined) throw this.failure.error;
      await this.#append(voids, chunks);
    } catch (error) {
      for (const { source } of chunks) source.failure ??= { error };
      if (hasCode(error, 'lock-lost')) this.#host.lose(error.details.cancelled === true);
      if (!refusals.some((code) => hasCode(error, code))) this.failure ??= { error };
      else if (chunks.length > 0) await this.#send(voids);
    }
  }

  async #append(voids: readonly Entry[], chunks: readonly Entry[]): Promise<void> {
    const host = this.#host;
    const { core, queue, outputFormat } = host.context;
    const runs: [string, number[]][] = [];
    for (const { source, bytes } of chunks) {
      if (runs.at(-1)?.[0] !== source.name) runs.push([source.name, []]);
      runs.at(-1)![1].push(bytes!.length);
    }
    const names = voids.map(({ source }) => source.name);
    const isRaw = outputFormat === formats.text || outputFormat === formats.bytes || undefined;
    const args: Append = { queue, claim: this.claim, voids: names, runs, isRaw };
    const blobs = [joinBytes(chunks.map(({ bytes }) => bytes!))];
    const isFinal = (error: unknown): boolean => !isTransient(error) && !mayBeApplied(error);
    const task = { action: 'write the output of a job', fields: host.logFields, isFinal };
    if (chunks.length > 0) host.steps?.progressed();
    const { value } = await core.client.supervise(task, async () => {
      if (this.#appends === 0) await core.executor.cluster.require('output', outputFeature, {});
      return core.executor.run(appendOutput, args, {}, blobs);
    });
    this.#appends++;
    this.#storedBytes = value;
    host.renewed();
  }
}
