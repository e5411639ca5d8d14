/**
 * Checks that state machines are deterministic. Every replica's machine is wrapped, and its result
 * and state hash for each entry are compared with those of the first replica that applied it. A
 * state restored from a snapshot must match one built from the log, and at the end the whole run is
 * replayed on a fresh machine. A failure names the first command on which two replicas differ.
 */
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import type {
  CommandContext,
  Machine,
  MachineRestore,
  Outcome,
} from '../../engine/group/machine.ts';
import { Refusal } from '../../machine/refusal.ts';
import type { AppliedCommand } from '../report/last-commands.ts';
import { cut, shownBytes, shownError } from '../report/shown.ts';
import { isRuntimeError } from '../runtime-errors.ts';
import type { Findings } from './findings.ts';

/** The result of an entry on the first replica that applied it. */
interface Applied extends AppliedCommand {
  /**
   * The state hash after the entry. For a machine without `hash()`, a periodic hash of its
   * snapshot.
   */
  readonly hash: number | undefined;
  readonly by: string;
}

/** Tags an outcome with its entry's index, which travels with it to the caller. */
const appliedAt = Symbol('applied at');
type TaggedOutcome = Outcome & { [appliedAt]?: number };

/** Returns a tagged copy, because a machine may return the same object each time. */
function tagged(outcome: Outcome, index: number): TaggedOutcome {
  const copy: TaggedOutcome = outcome.ok
    ? { ok: true, value: outcome.value }
    : { ok: false, error: outcome.error };
  // Set the property after copying, because a literal with a computed key is much slower to create.
  copy[appliedAt] = index;
  return copy;
}

/** For a machine without `hash()`, the number of entries between snapshot hashes. */
const snapshotHashEvery = 32;

/** A failing command is reported in full up to this length. */
const commandCharactersMax = 1_000;

/** A command that has just taken effect on a member. */
export interface AppliedHere {
  readonly member: string;
  readonly group: string;
  readonly index: number;
  readonly command: Uint8Array;
  readonly outcome: Outcome;
  readonly machine: Machine;
}

export class StateChecker {
  /** Called for every command that any member applies. */
  onApplied: ((applied: AppliedHere) => void) | undefined;
  /** Formats a command as a call, for machines that support it. */
  describeCommand: ((command: Uint8Array) => string | undefined) | undefined;
  readonly #findings: Findings;
  /** By group name and log index. */
  readonly #applied = new Map<string, Map<number, Applied>>();
  /** How many results were compared. */
  compared = 0;

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  /** The index of the entry that produced an outcome. */
  indexOf(outcome: Outcome): number | undefined {
    return (outcome as TaggedOutcome)[appliedAt];
  }

  /** Wraps a machine to check it as `name`'s replica of a group. */
  watch(name: string, group: string, machine: Machine): Machine {
    const applied = this.#group(group);
    let last = 0;
    const watched: Machine = Object.create(machine) as Machine;
    Object.defineProperties(watched, {
      apply: {
        value: (command: Uint8Array, context: CommandContext): Outcome => {
          const { index } = context;
          if (index <= last) {
            this.#findings.report('applied-twice', `${name}: entry ${index} comes after ${last}`);
          }
          last = index;
          const known = applied.get(index);
          // Copy the command the first time that any replica applies it, for the final replay.
          const stored = known === undefined ? command.slice() : command;
          const outcome = tagged(machine.apply(command, context), index);
          if (!outcome.ok) this.#reportRuntimeError(name, context, command, outcome.error);
          const answer = textOf(outcome);
          const hash = hashOf(machine, index);
          this.onApplied?.({ member: name, group, index, command, outcome, machine });
          if (known === undefined) {
            applied.set(index, { command: stored, context, answer, hash, by: name });
          } else if (known.answer === answer && known.hash === hash) this.compared++;
          else this.#reportDivergence({ name, group, known, answer, hash, context });
          return outcome;
        },
      },
      restore: {
        value: (): MachineRestore => {
          last = 0;
          return machine.restore();
        },
      },
      snapshot: { value: () => machine.snapshot() },
      ...(machine.kept === undefined ? {} : { kept: { get: () => machine.kept } }),
      outdatedUpTo: { get: () => machine.outdatedUpTo },
      ...forwardedMethods(machine),
    });
    return watched;
  }

  /**
   * Reports runtime errors, which would also occur in production. Deliberate rejections are fine.
   */
  #reportRuntimeError(
    name: string,
    { index }: CommandContext,
    command: Uint8Array,
    error: Error,
  ): void {
    // Unwrap: a typed machine wraps a thrown error in one that has the same message.
    const isWrapper = error instanceof Refusal || error instanceof QuorateError;
    const cause = isWrapper && isRuntimeError(error.cause) ? error.cause : undefined;
    const thrown = cause?.message === error.message ? cause : error;
    if (!isRuntimeError(thrown)) return;
    const description = cut(
      this.describeCommand?.(command) ?? shownBytes(command),
      commandCharactersMax,
    );
    const message = `${description} failed on ${name}, at entry ${index}: ${shownError(thrown)}`;
    this.#findings.report('command-failed', message);
  }

  #reportDivergence(found: {
    readonly name: string;
    readonly group: string;
    readonly known: Applied;
    readonly answer: string;
    readonly hash: number | undefined;
    readonly context: CommandContext;
  }): void {
    const { name, group, known, answer, hash, context } = found;
    this.compared++;
    const difference =
      known.answer === answer
        ? `afterwards the state of ${known.by} has hash ${known.hash}, of ${name} ${hash}`
        : `${known.by} answered ${cut(known.answer)}, ${name} ${cut(answer)}`;
    const message =
      `replicas of group ${group} diverge at entry ${context.index} ` +
      `(${shownBytes(known.command)}): ${difference}. If both applied the same entries before, the ` +
      'machine is not deterministic';
    this.#findings.report('states-differ', message);
  }

  /** Replays all applied commands on a fresh machine. */
  replay(group: string, fresh: Machine): void {
    const applied = this.#group(group);
    for (const index of [...applied.keys()].sort((a, b) => a - b)) {
      const { command, context, answer, hash, by } = applied.get(index)!;
      const replayed = textOf(fresh.apply(command, context));
      const replayedHash = hashOf(fresh, index);
      if (replayed === answer && replayedHash === hash) continue;
      const difference =
        replayed === answer
          ? `the state had hash ${hash} then, and ${replayedHash} now`
          : `${by} returned ${cut(answer)} then, and ${cut(replayed)} now`;
      const message =
        `on replay, entry ${index} (${shownBytes(command)}) differs: ${difference}. The machine ` +
        'depends on something other than its state and the command';
      this.#findings.report('replay-differs', message);
      return;
    }
  }

  /** The commands that a group has applied, in log order. */
  applied(group: string): readonly AppliedCommand[] {
    return [...this.#group(group).values()].sort((a, b) => a.context.index - b.context.index);
  }

  #group(group: string): Map<number, Applied> {
    return this.#applied.getOrInsertComputed(group, () => new Map());
  }
}

/** Optional methods of a machine, which are forwarded to it unchanged. */
const optionalMethods = [
  'hash',
  'fieldHashes',
  'writtenHash',
  'facts',
  'query',
  'refusal',
  'compacted',
  'encodeOutcome',
  'decodeOutcome',
  'answerToKeep',
  'repeat',
] as const;

function forwardedMethods(machine: Machine): PropertyDescriptorMap {
  return Object.fromEntries(
    optionalMethods.flatMap((name) => {
      const method = machine[name] as ((...args: never[]) => unknown) | undefined;
      return method === undefined ? [] : [[name, { value: method.bind(machine) }]];
    }),
  );
}

function hashOf(machine: Machine, index: number): number | undefined {
  if (machine.hash !== undefined) return machine.hash();
  if (index % snapshotHashEvery !== 0 || machine.kept !== undefined) return undefined;
  let hash = 0;
  const chunks = machine.snapshot();
  for (let chunk = chunks.next(); chunk.done !== true; chunk = chunks.next()) {
    hash = (Math.imul(hash, 31) + crc32c(chunk.value)) | 0;
  }
  return hash;
}

/** Serializes an outcome so that equal strings mean equal outcomes. */
function textOf(outcome: Outcome): string {
  if (!outcome.ok) return `refusal: ${outcome.error.message}`;
  const { value } = outcome;
  if (typeof value === 'number' || typeof value === 'string') return `${typeof value} ${value}`;
  if (isPlain(value)) return JSON.stringify(value);
  return (
    JSON.stringify(value, (_, each: unknown) => {
      if (typeof each === 'bigint') return `${each}n`;
      if (each instanceof Map || each instanceof Set) return [...each];
      return each;
    }) ?? 'nothing'
  );
}

/** Whether an object has only numbers, strings and booleans, and so needs no JSON replacer. */
function isPlain(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const each of Object.values(value)) {
    if (typeof each !== 'number' && typeof each !== 'string' && typeof each !== 'boolean') {
      return false;
    }
  }
  return true;
}
