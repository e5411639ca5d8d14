/** Node's timer functions, on the clock of a virtual process. */
import type { Cancel } from '../../ports/callbacks.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { bindContext } from '../process/async-context.ts';
import type { VirtualProcess } from './virtual-process.ts';

/** The timers that were converted to numbers. These are negative, unlike Node's. */
const numbered = new Map<unknown, VirtualTimer>();
let lastNumber = 0;

export class VirtualTimer {
  readonly #owner: VirtualProcess;
  readonly #start: () => Cancel;
  #cancel: Cancel;
  #number: number | undefined;
  #hasRef = true;

  constructor(owner: VirtualProcess, callback: () => void, given: unknown, repeats = false) {
    const delayMs = Number(given) >= 1 && Number(given) <= timerDelayMsMax ? Number(given) : 1;
    const fire = bindContext(() => {
      if (repeats) this.refresh();
      callback();
    });
    this.#owner = owner;
    this.#start = () => owner.setTimer(delayMs, fire);
    this.#cancel = this.#start();
  }

  /** Undefined if it is one of Node's. */
  static of(timer: unknown): VirtualTimer | undefined {
    return timer instanceof VirtualTimer ? timer : numbered.get(timer);
  }

  refresh(): this {
    this.#cancel();
    this.#cancel = this.#start();
    return this;
  }

  close(): this {
    this.#cancel();
    return this;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [Symbol.toPrimitive](): number {
    this.#number ??= --lastNumber;
    numbered.set(this.#number, this);
    this.#owner.cleanups.push(() => numbered.delete(this.#number));
    return this.#number;
  }
}

export interface DelayOptions {
  readonly signal?: AbortSignal | undefined;
}

/** The `setTimeout` of node:timers/promises. */
export function delay(
  owner: VirtualProcess,
  delayMs?: number,
  value?: unknown,
  { signal }: DelayOptions = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close();
      const error = new Error('The operation was aborted', { cause: signal!.reason });
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
    };
    const fire = (): void => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    };
    const timer = new VirtualTimer(owner, fire, delayMs);
    if (signal?.aborted) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });
}

export function timeoutSignal(owner: VirtualProcess, delayMs: number): AbortSignal {
  const controller = new AbortController();
  const text = 'The operation was aborted due to timeout';
  new VirtualTimer(owner, () => controller.abort(new DOMException(text, 'TimeoutError')), delayMs);
  return controller.signal;
}

/** No public API shows these fields of Node's timers, so a test pins them. */
export interface NodeTimer extends NodeJS.Timeout {
  _onTimeout(...args: unknown[]): void;
  _idleTimeout: number;
  readonly _timerArgs: unknown[] | undefined;
  readonly _repeat: number | null;
  readonly _destroyed: boolean;
}

/** Moves a timer that Node is just creating to the virtual clock. The real one only shows whether it was cleared. */
export function adopt(owner: VirtualProcess, real: NodeTimer): void {
  const fire = (): void => {
    if (real._destroyed) return void timer.close();
    if (real._repeat === null) real.close();
    callback(...(real._timerArgs ?? []));
  };
  const callback = real._onTimeout.bind(real);
  const timer = new VirtualTimer(owner, fire, real._idleTimeout, real._repeat !== null);
  real._idleTimeout = timerDelayMsMax;
  queueMicrotask(() => real.unref());
  owner.cleanups.push(() => real.close());
}
