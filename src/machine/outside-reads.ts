/**
 * Detects commands that use the real clock or randomness, which would make replicas diverge, and
 * commands that are `async`. It inspects the source text, which catches most cases and costs
 * nothing while commands run.
 */
import type { DefinitionFacts } from './shape.ts';

/** A nondeterministic call in a command, and the context property to use instead. */
export interface OutsideRead {
  readonly command: string;
  readonly reads: string;
  readonly instead: 'time' | 'random';
}

const clock = /\bDate\.now\b|\bnew Date(\(\s*\)|\b(?!\s*\())|\bperformance\.now\b/;
const dice = /\bMath\.random\b|\brandomUUID\b|\bgetRandomValues\b|\brandomBytes\b/;
const comment = /\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/.*$/gm;

export function outsideReads({ commands }: Pick<DefinitionFacts, 'commands'>): OutsideRead[] {
  return [...commands.values()].flatMap(({ name, run }) => {
    const text = String(run).replace(comment, '');
    const found = (pattern: RegExp, instead: OutsideRead['instead']): OutsideRead[] => {
      const reads = pattern.exec(text)?.[0];
      return reads === undefined ? [] : [{ command: name, reads, instead }];
    };
    return [...found(clock, 'time'), ...found(dice, 'random')];
  });
}

/** Lists the `async` commands. Replicas cannot wait, so they reject every call to one. */
export function asyncCommands({ commands }: Pick<DefinitionFacts, 'commands'>): string[] {
  const isAsync = (run: unknown): boolean =>
    Object.prototype.toString.call(run) === '[object AsyncFunction]';
  return [...commands.values()].filter(({ run }) => isAsync(run)).map(({ name }) => name);
}
