/**
 * Keeps a copy of one machine until it is closed, and replaces it whenever it ends. The old copy serves
 * local queries until the new one is complete.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { Deadline, type Limits, timedOut } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import { Conditions } from './conditions.ts';
import type { Copy } from './copy.ts';
import { type CopyOwner, FollowedCopy, followAction } from './followed-copy.ts';
import { prefixOf } from './layout.ts';

export interface CopyObserver {
  /** Also called while the copy is loading. */
  resized(copy: Copy): void;
  /** The state has changed, or has been loaded. */
  changed(): void;
}

export class Follower implements CopyOwner {
  readonly prefix: ByteString;
  /** Fires when the machine or its store has closed. */
  readonly closed = new CancelController();
  readonly conditions: Conditions;
  /** The latest complete copy, which may be stale. Undefined until the first load ends. */
  latest: FollowedCopy | undefined;
  loads = 0;
  readonly #core: Core;
  readonly #observer: CopyObserver;
  #pages = 0;

  constructor(core: Core, name: string, observer: CopyObserver) {
    this.#core = core;
    this.prefix = prefixOf(name);
    this.conditions = new Conditions(core.clock, this.closed);
    this.#observer = observer;
    this.closed.subscribe(whenFired([core.client.closed], (reason) => this.closed.fire(reason)));
    void this.#keepFollowing(name);
  }

  /** The copy, if it is complete and still receives changes. */
  get current(): FollowedCopy | undefined {
    return this.latest?.ended.aborted === false ? this.latest : undefined;
  }

  pageLoaded(copy: Copy): void {
    this.#pages++;
    this.#observer.resized(copy);
  }

  changed(followed: FollowedCopy): void {
    if (followed !== this.latest) this.loads++;
    this.latest = followed;
    this.#observer.resized(followed.copy);
    this.#observer.changed();
  }

  /** Stops following, and frees the copy. */
  close(): void {
    this.closed.fire(undefined);
    this.latest = undefined;
  }

  /**
   * Waits for a current copy, for as long as its load makes progress.
   * @throws QuorateError `timeout`, `aborted`, `closing`
   */
  async load(deadline: Deadline): Promise<void> {
    const { client } = this.#core;
    const limits = { signal: deadline.signal, withinMs: client.timeoutMs };
    while (this.current === undefined) {
      const pages = this.#pages;
      await this.conditions.until(() => this.current !== undefined, limits);
      if (deadline.over !== undefined) throw deadline.over;
      const isStalled = this.current === undefined && this.#pages === pages;
      const hasOwnTimeout = Number.isFinite(deadline.leftMs);
      if (isStalled && !hasOwnTimeout) throw client.explain(timedOut(client.timeoutMs), undefined);
    }
  }

  /**
   * Resolves once the copy has every commit that was acknowledged before the call.
   * @throws QuorateError `timeout`, `aborted`, `closing`, `access-denied`
   */
  async catchUp(limits: Limits): Promise<void> {
    const { clock, client } = this.#core;
    const deadline = new Deadline({ clock, closed: this.closed }, limits);
    const { signal } = deadline;
    try {
      do {
        await this.conditions.until(() => this.current !== undefined, { signal });
        if (deadline.over !== undefined) await deadline.fail();
      } while (!(await this.current?.confirm(signal)));
    } catch (error) {
      throw deadline.over === undefined ? error : client.explain(deadline.over, undefined);
    } finally {
      deadline.end();
    }
  }

  async #keepFollowing(machine: string): Promise<void> {
    const task = { action: followAction, fields: { machine }, signal: this.closed };
    while (!this.closed.aborted) await this.#core.client.persist(task, () => this.#follow());
  }

  /** Rejects if the copy ended with an error, so that the next load waits for a backoff. */
  async #follow(): Promise<void> {
    const { ended } = new FollowedCopy(this.#core, this);
    const unlisten = whenFired([this.closed], () => ended.fire(undefined));
    const failure = await new Promise((resolve) => whenFired([ended], resolve));
    unlisten();
    if (failure !== undefined) throw failure;
  }
}
