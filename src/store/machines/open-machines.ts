/** The machines that a store has open. Handles of one name share a copy and a line of commands. */

import { CancelController } from '../../base/cancel-signal.ts';
import { isRejection } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import type { KeyKeeper } from '../runtime/work.ts';
import type { ChangeListener } from './change-listener.ts';
import { Committer } from './committer.ts';
import type { Copy } from './copy.ts';
import { removeDeletedData } from './deletion.ts';
import { Follower } from './follower.ts';
import { releaseKeys } from './key-release.ts';
import { LiveQueries } from './live/live-queries.ts';
import { LiveTasks } from './live/live-tasks.ts';
import { MemoryWarning } from './memory-warning.ts';

/** How long closing the store waits for keys to be shortened. Otherwise they only last longer. */
const releaseGraceMs = 1_000;

export class OpenMachine implements KeyKeeper {
  readonly name: string;
  readonly follower: Follower;
  readonly committer: Committer;
  readonly live: LiveQueries;
  readonly listeners = new Set<ChangeListener>();
  handles = 0;
  /** The estimated memory of its newest copy. */
  memoryBytes = 0;
  readonly #core: Core;
  #isNotifying = false;

  constructor(core: Core, name: string, tasks: LiveTasks, onResize: () => void) {
    this.#core = core;
    this.name = name;
    const resized = (copy: Copy): void => {
      this.memoryBytes = copy.heapBytes;
      onResize();
    };
    const changed = (): void => {
      this.live.changed();
      this.#notifySoon();
    };
    this.follower = new Follower(core, name, { resized, changed });
    this.live = new LiveQueries(tasks, this.follower);
    this.committer = new Committer(core, this.follower);
    const { prefix, closed } = this.follower;
    // Finishes a deletion whose process has crashed.
    removeDeletedData(core, prefix, { signal: closed }).catch((err: unknown) => {
      if (closed.aborted) return;
      const text =
        "could not look for a deleted machine's data; the next open removes any that is left";
      core.logger.info({ err, machine: name }, text);
    });
  }

  /** Opens the machine again if the work has closed it. */
  releaseKeys(work: string): void {
    const core = this.#core;
    if (core.client.closed.aborted) return;
    const machines = openMachinesOf(core);
    const open = machines.acquire(this.name);
    const action = 'shorten the idempotency keys of finished work';
    const task = { action, fields: { machine: this.name }, isFinal: isRejection };
    const ended = new CancelController();
    void core.tasks.run(() => core.client.rest(releaseGraceMs, ended));
    core.client
      .supervise(task, () => releaseKeys(core, open.committer, work))
      .catch((err: unknown) => core.logger.info({ err, ...task.fields }, `could not ${action}`))
      .finally(() => {
        machines.release(open);
        ended.fire(undefined);
      });
  }

  #notifySoon(): void {
    if (this.#isNotifying || this.listeners.size === 0) return;
    this.#isNotifying = true;
    this.#core.clock.endOfTurn(() => {
      this.#isNotifying = false;
      for (const listener of [...this.listeners]) listener.notify();
    });
  }
}

export const openMachinesOf = perStore((core) => new OpenMachines(core));

export class OpenMachines {
  readonly byName = new Map<string, OpenMachine>();
  readonly #core: Core;
  readonly #warning: MemoryWarning;
  readonly #tasks: LiveTasks;

  constructor(core: Core) {
    this.#core = core;
    this.#warning = new MemoryWarning(core.logger);
    this.#tasks = new LiveTasks(core.client.backend);
    core.work.keepersOf = (work) =>
      [...this.byName.values()].filter(({ follower }) =>
        follower.latest?.copy.results.heldBy(work),
      );
  }

  /** Every call must be followed by one of {@link OpenMachines.release}. */
  acquire(name: string): OpenMachine {
    const open =
      this.byName.get(name) ??
      new OpenMachine(this.#core, name, this.#tasks, () => this.#check(name));
    this.byName.set(name, open);
    open.handles++;
    return open;
  }

  release(open: OpenMachine): void {
    if (--open.handles > 0) return;
    this.byName.delete(open.name);
    open.follower.close();
  }

  #check(name: string): void {
    let bytes = 0;
    for (const { memoryBytes } of this.byName.values()) bytes += memoryBytes;
    this.#warning.check(name, bytes);
  }
}
