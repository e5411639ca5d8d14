/** Runs the parts of a generated program that mean the same in every trial. */
import type { WorkflowRun } from '../../../src/store.ts';
import { numbers } from './rig.ts';
import { failed, type Program } from './workflow-programs.ts';

/** @param part runs an inner program. `key` tells its repeats apart. */
export async function runControlFlow(
  run: WorkflowRun,
  program: Program,
  part: (inner: Program, key?: string) => Promise<unknown>,
): Promise<unknown> {
  const values: unknown[] = [];
  switch (program.type) {
    case 'sleep':
      return (await run.sleep(program.id, program.ms)) ?? null;
    case 'sequence':
      for (const each of program.parts) values.push(await part(each));
      return values;
    case 'loop':
      for (const index of numbers(program.times))
        values.push(await part(program.body, `:${index}`));
      return values;
    case 'map':
      return run.map(
        program.id,
        numbers(program.times),
        (index) => part(program.body, `:${index}`),
        {
          concurrency: program.concurrency!,
        },
      );
    case 'all-settled':
      return (await Promise.allSettled(program.parts.map((each) => part(each)))).map((each) =>
        each.status === 'fulfilled' ? each.value : failed,
      );
    case 'try':
      try {
        return await part(program.body);
      } catch (error) {
        const handled = await part(program.handler);
        if (program.rethrows) throw error;
        return ['caught', handled];
      }
    default:
      throw new Error(`the trial must run a ${program.type} itself`);
  }
}
