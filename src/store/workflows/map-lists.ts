/**
 * Stores the list of each map before its steps run, so that keys can follow the items if a retry changes it.
 * The end of the run would be too late, because a run can fail without a live worker.
 */

import { nextSlice } from '../../ports/sleep.ts';
import { reportProgress } from '../../primitives/queue/work.ts';
import { recordMapList } from '../../primitives/workflow/branch-rules.ts';
import { flushesOf } from '../items/push-backups.ts';
import type { Call } from './branch.ts';
import type { MapSlots } from './map-slots.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink } from './step-host.ts';

export class MapLists {
  readonly #link: HostLink;
  readonly #commands: StepCommands;
  readonly #unsent: MapSlots[] = [];
  #storing: Promise<void> | undefined;

  constructor(link: HostLink, commands: StepCommands) {
    this.#link = link;
    this.#commands = commands;
  }

  add(slots: MapSlots): void {
    if (!slots.isStored) this.#unsent.push(slots);
  }

  /** What a step or child must wait for, if anything. It never rejects. */
  before({ ref }: Call): Promise<void> | undefined {
    if (ref.branch === undefined) return undefined;
    return this.#unsent.length > 0 ? this.flush() : this.#storing;
  }

  /** A failure calls it too, because a map may have begun since the last step. */
  flush(): Promise<void> {
    const sent = this.#unsent.splice(0).map((slots) => this.#send(slots));
    const storing = Promise.all([this.#storing, ...sent]).then(() => {
      if (this.#storing === storing) this.#storing = undefined;
    });
    this.#storing = storing;
    return storing;
  }

  async #send(slots: MapSlots): Promise<void> {
    const { context, claim, id } = this.#link.host;
    const { core, queue, name } = context;
    try {
      const args = { queue, claim, list: await slots.list(() => nextSlice(core.clock)) };
      await this.#commands.change("record a map's list", () =>
        core.executor.run(recordMapList, args),
      );
      if (!core.executor.cluster.recoversAutomatically) return;
      // After a recovery, another list would give these steps' keys to other items.
      await this.#commands.change("back up a map's list", async () => {
        await flushesOf(core).paced.upload({});
        return core.executor.run(reportProgress, { queue, claim });
      });
    } catch (err) {
      core.logger.warn(
        { queue: name, id, err },
        "could not record a map's list: its keys go by position, so do not retry the run from a step that changes the list",
      );
    }
  }
}
