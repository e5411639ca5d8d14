/** Leadership: one process of all does the work; when it goes, the next one takes over. */
import { checkOptions } from '../../base/known-options.ts';
import { namedKey } from '../key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { checkWork } from '../runtime/works.ts';
import { acquire, type Held } from './lock.ts';

/**
 * Runs `work` as soon as this process leads. If it loses the lead, the work's signal fires, and once
 * the work has ended this process stands in line again.
 * @returns what `work` returned while it led, after which the next one leads
 */
export async function lead<Result>(
  core: Core,
  name: string,
  work: (leading: Held) => Result | Promise<Result>,
  options: { readonly signal?: AbortSignal | undefined } = {},
): Promise<Result> {
  checkOptions(options, { signal: 'signal' });
  checkWork(work);
  const key = namedKey('lead', name);
  return core.works.run(async () => {
    for (;;) {
      const held = await acquire(core, key, options);
      try {
        const result = await work(held);
        if (!held.lost) return result;
      } catch (error) {
        if (!held.lost) throw error;
        core.asking.home.logger.info(
          { err: error, name },
          'the work of a leader ended with its lead',
        );
      } finally {
        await held.release();
      }
    }
  });
}
