/**
 * One push, from the call to its result. It is an object instead of an async function, which would
 * double the memory of a burst and keep the caller's value alive.
 */
import { write } from '../../primitives/keys.ts';
import { pushItem } from '../../primitives/queue/push-item.ts';
import type { PushOptions } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Receiver } from '../runtime/calls.ts';
import { fenceOf } from '../runtime/options.ts';
import type { PreparedPush } from '../writes/write-buffer.ts';
import type { Dependent, StoredSettings } from './stored-settings.ts';

export class PendingPush implements Receiver<unknown>, Dependent {
  readonly #context: QueueContext;
  readonly #id: string;
  readonly #push: PreparedPush['push'];
  readonly #options: PushOptions;
  #blobs: readonly Uint8Array[] | undefined;
  #resolve!: (id: string) => void;
  #reject!: (error: unknown) => void;

  constructor(
    context: QueueContext,
    { id, push }: Omit<PreparedPush, 'body'>,
    options: PushOptions,
  ) {
    this.#context = context;
    this.#id = id;
    this.#push = push;
    this.#options = options;
  }

  /** Resolves to the item's id. */
  start(body: PreparedPush['body'], settings: StoredSettings): Promise<string> {
    if (!ArrayBuffer.isView(body))
      return Promise.resolve(body).then((encoded) => this.#start(encoded, settings));
    return this.#start(body, settings);
  }

  proceed(): void {
    const { executor } = this.#context.core;
    const push = this.#push;
    const options = this.#options;
    const blobs = this.#blobs!;
    const holding = fenceOf(options.holding);
    if (holding === undefined) executor.send(pushItem, push, options, blobs, this);
    else executor.send(write, { changes: { pushes: [push] }, holding }, options, blobs, this);
  }

  resolve(): void {
    this.#resolve(this.#id);
  }

  reject(error: unknown): void {
    this.#reject(error);
  }

  #start(body: Uint8Array, settings: StoredSettings): Promise<string> {
    const blobs = [body];
    this.#blobs = blobs;
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      settings.before(this, this.#options, { rule: pushItem, args: this.#push, blobs }, [
        this.#push,
      ]);
    });
  }
}
