/**
 * What a conformance suite needs from an implementation. Suites work with real or virtual time:
 * they start an operation, and run the world until a condition holds.
 */
import { QuorateError } from '../../src/base/errors.ts';
import type { Answer, Done } from '../../src/ports/callbacks.ts';
import { Limit, patienceMs } from '../processes/waiting.ts';

/** The port under test and its real or simulated environment. */
export interface Harness<Port> {
  readonly port: Port;
  /** Runs the world until `condition` holds. Fails after `limitMs` of the world's time. */
  until(condition: () => boolean, limitMs?: number): Promise<void>;
  close(): Promise<void>;
}

/** Makes a fresh world for one test. */
export type MakeHarness<Port> = () => Promise<Harness<Port>>;

type Waits = Pick<Harness<unknown>, 'until'>;

/** Returns the result or the error of an operation. */
export async function outcome<T>(
  world: Waits,
  start: (answer: Answer<T>) => void,
): Promise<T | QuorateError> {
  const answers: (T | QuorateError)[] = [];
  start((answer) => answers.push(answer));
  if (answers.length > 0) throw new Error('answered within the call');
  await world.until(() => answers.length > 0);
  if (answers.length > 1) throw new Error('answered more than once');
  return answers[0]!;
}

/** Returns the result of an operation that must succeed. */
export async function ask<T>(world: Waits, start: (answer: Answer<T>) => void): Promise<T> {
  const answer = await outcome(world, start);
  if (answer instanceof QuorateError) throw answer;
  return answer;
}

/** Waits for an operation that has no result and must succeed. */
export async function act(world: Waits, start: (done: Done) => void): Promise<void> {
  await ask<null>(world, (answer) => start((error) => answer(error ?? null)));
}

/** Returns the error code of an operation that must fail. */
export async function failure(
  world: Waits,
  start: (end: (answer: unknown) => void) => void,
): Promise<string> {
  const answer = await outcome<unknown>(world, start);
  if (answer instanceof QuorateError) return answer.code;
  throw new Error(`expected a failure, but the answer was ${String(answer)}`);
}

/** Waits in real time, for harnesses of real implementations. */
export async function untilReal(condition: () => boolean, limitMs = patienceMs): Promise<void> {
  const limit = new Limit(limitMs);
  while (!condition()) {
    if (limit.isOver()) throw new Error(`not within ${limitMs} ms: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

/** Whether the bytes are a plain Uint8Array. A Buffer's `slice` would share its memory. */
export function isPlain(bytes: Uint8Array): boolean {
  return Object.getPrototypeOf(bytes) === Uint8Array.prototype;
}
