/** Random workflow programs, and a plain interpreter that says what they must return. */
import type { SeededRandom } from '../../../src/base/seeded-random.ts';

type Shape =
  | { readonly type: 'step'; readonly ms: number; readonly fails: number; readonly retryMs: number }
  | { readonly type: 'sleep' | 'wait' | 'native-race'; readonly ms: number }
  | { readonly type: 'patch' }
  | { readonly type: 'child'; readonly body: Program }
  | {
      readonly type: 'loop' | 'map';
      readonly body: Program;
      readonly times: number;
      readonly concurrency?: number;
    }
  | {
      readonly type: 'try';
      readonly body: Program;
      readonly handler: Program;
      readonly rethrows: boolean;
    }
  | { readonly type: 'sequence' | 'race' | 'all-settled'; readonly parts: readonly Program[] };

/** The id is also the name of its call, so the branches of a map share their names. */
export type Program = Shape & { readonly id: string };

/** A step with this many failures never succeeds. */
export const always = 99;

export function generate(random: SeededRandom): Program {
  let count = 0;
  const below = (max: number): number => Math.floor(random.fraction() * max);
  const pick = <Value>(...values: Value[]): Value => values[below(values.length)]!;
  const ms = (): number => 1 + below(pick(20, 200, 2_000));
  const named = (shape: Shape): Program => ({ ...shape, id: `n${count++}` });
  const leaf = (): Shape =>
    pick<Shape>(
      { type: 'step', ms: ms(), fails: 0, retryMs: ms() },
      { type: 'step', ms: ms(), fails: pick(0, 1, 2), retryMs: ms() },
      { type: 'step', ms: ms(), fails: pick(0, 1, always), retryMs: ms() },
      { type: 'sleep', ms: ms() },
      { type: 'wait', ms: ms() },
      { type: pick('wait', 'native-race'), ms: ms() },
      pick<Shape>({ type: 'patch' }, { type: 'native-race', ms: ms() }),
    );
  const node = (depth: number): Program => {
    if (depth === 0 || count > 16 || below(5) === 0) return named(leaf());
    const inner = () => node(depth - 1);
    const type = pick(
      'sequence',
      'sequence',
      'race',
      'race',
      'race',
      'map',
      'map',
      'loop',
      'try',
      'child',
      'all-settled',
    );
    if (type === 'child') return named({ type, body: inner() });
    if (type === 'loop') return named({ type, body: inner(), times: 2 });
    if (type === 'try')
      return named({ type, body: inner(), handler: inner(), rethrows: below(3) === 0 });
    if (type !== 'map') return named({ type, parts: Array.from({ length: 2 + below(2) }, inner) });
    const isWide = depth === 3 && below(3) === 0;
    const body = isWide ? node(1) : inner();
    return named({ type, body, times: isWide ? 12 : below(4), concurrency: pick(1, 2, 100) });
  };
  const guarded = () =>
    named({ type: 'try', body: node(3), handler: named(leaf()), rethrows: false });
  return named({
    type: 'all-settled',
    parts: [
      named({ type: 'sequence', parts: [guarded(), guarded(), named({ type: 'sleep', ms: 10 })] }),
    ],
  });
}

export const failed = 'failed';

/**
 * Evaluates a program without a store, time or concurrency.
 * @param choice what timing has decided at a path: the winner of a race, or the event of a wait
 * @returns its value, or `failed`
 */
export function interpret(
  program: Program,
  at: string,
  choice: (path: string) => unknown,
): unknown {
  const path = `${at}/${program.id}`;
  const part = (inner: Program, key = '') => interpret(inner, `${path}${key}`, choice);
  const inTurn = (parts: (() => unknown)[]) => {
    const values: unknown[] = [];
    for (const each of parts) if (values.push(each()) && values.at(-1) === failed) return failed;
    return values;
  };
  switch (program.type) {
    case 'step':
      return program.fails === always ? failed : path;
    case 'sleep':
    case 'patch':
      return null;
    case 'wait':
    case 'native-race':
      return choice(path);
    case 'child':
      return part(program.body);
    case 'sequence':
      return inTurn(program.parts.map((each) => () => part(each)));
    case 'loop':
    case 'map':
      return inTurn(
        Array.from({ length: program.times }, (_, index) => () => part(program.body, `:${index}`)),
      );
    case 'all-settled':
      return program.parts.map((each) => part(each));
    case 'race': {
      const winner = Number(choice(path));
      return inTurn([() => winner, () => part(program.parts[winner]!, `:${winner}`)]);
    }
    case 'try': {
      const value = part(program.body);
      if (value !== failed) return value;
      const handled = part(program.handler);
      return program.rethrows || handled === failed ? failed : ['caught', handled];
    }
  }
}
