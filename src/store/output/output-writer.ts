/** The `output` of one attempt of a handler or step, and the writers of one claim. */
import { QuorateError } from '../../base/errors.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import { handlerWriter } from '../../primitives/output/output-log.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import { groupPath, type StepRef } from '../../primitives/workflow/step-record.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { encodeForCall, text } from '../values/formats.ts';
import { type BufferHost, OutputBuffer, type Source } from './output-buffer.ts';

export interface OutputHost extends BufferHost {
  /** Created by the first write. */
  output: ClaimOutput | undefined;
  /** Whether no outcome has been chosen for the attempt yet. */
  readonly undecided: boolean;
  /** Whether the run's signal has fired, and why. Only the handler may read the signal itself. */
  readonly aborted: boolean;
  readonly abortReason: unknown;
}

/** The call of a step. */
interface Caller {
  readonly ref: StepRef;
}

const resolved = Promise.resolve();
/** What the request for a chunk holds besides it, generously. */
const envelopeBytes = 4096;

/** Callers need not await a write, because a refusal also fails the attempt. */
function handled(write: Promise<void>): Promise<void> {
  write.catch(() => {});
  return write;
}

/** A write whose value may be invalid or too large. Its caller can catch that and go on, but not miss it. */
class CheckedWrite extends Promise<void> {
  static override readonly [Symbol.species] = Promise;
  isObserved = false;

  constructor(write: Promise<void>) {
    super((resolve) => resolve(write));
    void super.then(undefined, ignore);
  }

  // biome-ignore lint/suspicious/noThenProperty: `await` and `catch()` call it.
  override then<A, B>(...handlers: Parameters<typeof Promise.prototype.then<A, B>>) {
    this.isObserved = true;
    return super.then<A, B>(...handlers);
  }
}

export class ClaimOutput extends OutputBuffer {
  /** The writers that have chunks, by name, until their step is recorded or they are given up. */
  readonly unrecorded = new Map<string, OutputWriter>();
  /** Those of them whose step has thrown to the handler, which may still catch that. */
  readonly thrown = new Set<OutputWriter>();

  writerOf({ ref }: Caller): OutputWriter | undefined {
    return this.unrecorded.get(groupPath(ref));
  }

  threw(call: Caller): void {
    const writer = this.writerOf(call);
    if (writer?.call === call) this.thrown.add(writer);
  }
}

export class OutputWriter implements Source {
  /** Undefined for the handler. */
  readonly call: Caller | undefined;
  failure: Source['failure'];
  readonly #host: OutputHost;
  /** `returned`: its code has ended by itself, so a later write is a mistake. */
  #state: 'open' | 'returned' | 'closed' = 'open';
  #isGivenUp = false;
  #name: string | undefined;
  /** All writes that find the buffer full share one wait. */
  #room: Promise<void> | undefined;
  #endWait: (() => void) | undefined;
  /** The first half of a character, which `text` could not store by itself. */
  #half = '';
  /** Keeps chunks in order if their format is asynchronous. It never rejects. */
  #encoding: Promise<unknown> | undefined;
  /** The writes whose value was rejected. One that nobody has observed fails the attempt. */
  readonly #invalid: { readonly write: CheckedWrite; readonly error: unknown }[] = [];

  constructor(host: OutputHost, call?: Caller) {
    this.#host = host;
    this.call = call;
  }

  get name(): string {
    this.#name ??= this.call === undefined ? handlerWriter : groupPath(this.call.ref);
    return this.#name;
  }

  /** False in a job without output. */
  get needsFlush(): boolean {
    return (this.#host.output ?? this.failure ?? this.#invalid[0]) !== undefined;
  }

  write(value: unknown): Promise<void> {
    const host = this.#host;
    const { core, outputFormat } = host.context;
    if (core.guard.isInCommand) return core.guard.dropCall();
    if (this.#state !== 'open' || this.#isGivenUp || !host.undecided)
      return handled(Promise.reject(this.#late()));
    let encoded: Uint8Array | Promise<Uint8Array>;
    const half = this.#half;
    try {
      const chunk = outputFormat === text ? this.#wholeCharacters(value) : value;
      encoded = encodeForCall(outputFormat, chunk, core.executor.cluster);
      encoded = ArrayBuffer.isView(encoded)
        ? this.#fitting(encoded)
        : encoded.then((bytes) => this.#fitting(bytes));
    } catch (error) {
      this.#half = half;
      const write = new CheckedWrite(Promise.reject(error));
      this.#addInvalid(write, error);
      return write;
    }
    host.output ??= new ClaimOutput(host);
    if (this.#encoding === undefined && ArrayBuffer.isView(encoded)) return this.#add(encoded);
    const earlier = this.#encoding;
    const ready = Promise.all([encoded, earlier]);
    const write = new CheckedWrite(ready.then(([bytes]) => this.#add(bytes)));
    this.#encoding = ready.then(ignore, (error: unknown) => {
      this.#addInvalid(write, error);
      return earlier;
    });
    return write;
  }

  /** @throws QuorateError `request-too-large` */
  #fitting(chunk: Uint8Array): Uint8Array {
    const bytesMax = this.#host.context.core.executor.cluster.requestBytesMax - envelopeBytes;
    if (chunk.length > bytesMax) throw tooLarge(chunk.length, bytesMax);
    return chunk;
  }

  #addInvalid(write: CheckedWrite, error: unknown): void {
    if (this.#invalid.at(-1)?.write.isObserved) this.#invalid.pop();
    this.#invalid.push({ write, error });
  }

  /** Text that is cut at any length can end inside a surrogate pair. That half moves to the next chunk. */
  #wholeCharacters(value: unknown): unknown {
    if (typeof value !== 'string') return value;
    const all = this.#half + value;
    this.#half = /[\ud800-\udbff]/.test(all.slice(-1)) ? all.slice(-1) : '';
    return all.slice(0, all.length - this.#half.length);
  }

  #add(bytes: Uint8Array): Promise<void> {
    const output = this.#host.output!;
    this.failure ??= output.failure;
    const isFirst = this.failure === undefined && output.unrecorded.get(this.name) !== this;
    if (isFirst) output.unrecorded.set(this.name, this);
    output.add(this, bytes);
    if (isFirst) output.hurry();
    if (this.failure === undefined && !output.isFull) return resolved;
    this.#room ??= handled(this.#waitForRoom(output));
    return this.#room;
  }

  async #waitForRoom(output: ClaimOutput): Promise<void> {
    const host = this.#host;
    await new Promise<void>((resolve) => {
      this.#endWait = resolve;
      if (this.failure !== undefined || host.aborted) resolve();
      else void output.flush().then(resolve);
    });
    this.#room = undefined;
    // Its code may catch this, and must not succeed with half of its text.
    if (host.aborted) this.failure ??= { error: host.abortReason };
    if (this.#state === 'closed') this.failure ??= { error: this.#ended() };
    this.#throwIfFailed();
  }

  /** Ends the wait for room, which may take as long as an outage. */
  interrupt(): void {
    this.#endWait?.();
  }

  #late(): unknown {
    const host = this.#host;
    const error = host.aborted ? host.abortReason : this.#ended();
    if (this.#state === 'returned' && !host.aborted) {
      const line = 'dropped output that was written after its handler or step had ended: await it';
      host.context.core.logger.warn({ ...host.logFields, writer: this.name }, line);
      this.#state = 'closed';
    }
    // Its code still runs, as in a race's loser or after an early suspension, and must not succeed without this chunk.
    if (this.#state === 'open') this.failure ??= { error };
    return error;
  }

  /** Its code has returned or thrown, or else was cut off. */
  close(hasReturned: boolean): void {
    if (this.#state === 'open') this.#state = hasReturned ? 'returned' : 'closed';
    if (!hasReturned) this.interrupt();
  }

  /** Resolves once the store has its chunks, and the claim's earlier voids. @throws what refused them */
  async flush(): Promise<void> {
    const { output } = this.#host;
    if (this.#encoding !== undefined) await this.#encoding;
    await output?.flush();
    this.failure ??= this.#invalid.find(({ write }) => !write.isObserved);
    if (this.#half !== '')
      this.failure ??= {
        error: new QuorateError(
          'unsupported-value',
          `the output of "${this.name}" ends with a lone surrogate: write the rest of the character`,
        ),
      };
    // A step that has lost its claim can still report its result to a cancelled item.
    if (!this.#host.aborted) this.failure ??= output?.failure;
    this.#throwIfFailed();
  }

  /** For the handler: prepares a completion or suspension, and returns the claim for it. */
  async finish(): Promise<ClaimRef> {
    const host = this.#host;
    for (const writer of host.output?.unrecorded.values() ?? [])
      if (writer.call !== undefined) writer.giveUp();
    await this.flush().catch((error: unknown) => {
      // The caller's command finds that out too, and reports how the handler has ended.
      if (!hasCode(error, 'lock-lost')) throw error;
    });
    return (host.output ?? host).claim;
  }

  #throwIfFailed(): void {
    if (this.failure !== undefined) throw this.failure.error;
  }

  /** Its step has a result, so its chunks stay. */
  keep(): void {
    this.#host.output?.unrecorded.delete(this.name);
  }

  /** Voids its chunks. If it has written any, it can no longer succeed. */
  giveUp(): void {
    const { output } = this.#host;
    const hasChunks = output?.unrecorded.get(this.name) === this;
    this.#isGivenUp = true;
    if (hasChunks || this.#encoding !== undefined) this.failure ??= { error: this.#ended() };
    if (!hasChunks) return;
    this.interrupt();
    output.unrecorded.delete(this.name);
    output.thrown.delete(this);
    output.add(this, undefined);
  }

  #ended(): QuorateError {
    return new QuorateError(
      'aborted',
      `cannot write the output of "${this.name}": its attempt has ended`,
    );
  }
}

function ignore(): void {}
