/**
 * The Raft core: inputs in, pending work out, with no waiting, clock access or I/O.
 *
 * The host steps inputs as they arrive, processes `ready()` in the order that `Ready` specifies,
 * and in simple mode calls `advance()`. It also ticks at a fixed interval.
 *
 * "Paper" and § alone cite Ongaro and Ousterhout, "In Search of an Understandable Consensus
 * Algorithm (Extended Version)"; "thesis" cites Ongaro, "Consensus: Bridging Theory and Practice".
 */
import { AssertionError } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import { checkInput } from './check-input.ts';
import type { ConfigurationChange, ConfigurationState } from './configuration.ts';
import { Core } from './core.ts';
import type { Input } from './input.ts';
import { assertInvariants, type Watermarks, watermarksOf } from './invariants.ts';
import { handleChange } from './membership.ts';
import { type RaftOptions, settingsFrom } from './options.ts';
import { Output } from './output.ts';
import type { Proposed } from './proposals.ts';
import type { Ready } from './ready.ts';
import { becomeSuspect, settleVotes } from './recovering.ts';
import { type Status, statusOf } from './status.ts';
import { step } from './step.ts';

/**
 * The Raft state machine of one member in one group.
 *
 * @example
 * ```ts
 * import { emptyConfiguration, MemoryStorage, Raft, SeededRandom } from 'quorate/raft';
 *
 * const storage = new MemoryStorage();
 * storage.setConfiguration({ ...emptyConfiguration, voters: [1] });
 * const raft = new Raft({ id: 1, storage, random: new SeededRandom(7) });
 * raft.step({ type: 'campaign' });
 * while (raft.hasReady()) {
 *   const ready = raft.ready();
 *   if (ready.hardState) storage.setHardState(ready.hardState);
 *   storage.append(ready.entries);
 *   raft.advance();
 * }
 * raft.status().role; // 'leader'
 * ```
 */
export class Raft {
  /** The internal state, exposed for transcripts and tests. Do not modify it. */
  readonly core: Core;
  readonly #output: Output;
  readonly #watermarks: Watermarks;
  /** The first failed assertion. Once it is set, nothing more is persisted or sent. */
  #failure: unknown;

  /** @throws QuorateError `invalid-config` */
  constructor(options: RaftOptions) {
    this.core = new Core(settingsFrom(options));
    this.#output = new Output(this.core);
    this.#watermarks = watermarksOf(this.core);
  }

  /**
   * Processes an input.
   *
   * @returns the log position of proposals that this member appended as leader
   * @throws QuorateError for invalid input (`malformed-message`, `out-of-range`, `unknown-sender`,
   *   `entry-too-large`) or a rejected request (`no-leader`, `forwarding-disabled`, `removed`,
   *   `transferring`, `stale-term`, `over-quota`, `not-a-voter`); the state is unchanged
   * @throws AssertionError if an invariant is violated; the instance is then unusable
   */
  step(input: Input): Proposed | undefined {
    return this.#guard(() => {
      checkInput(this.core, input);
      return step(this.core, input);
    });
  }

  /** Whether `ready()` has pending work. */
  hasReady(): boolean {
    return this.#failure === undefined && this.#output.has();
  }

  /** Returns the pending work; see {@link Ready} for the processing order. */
  ready(): Ready {
    return this.#guard(() => this.#output.take());
  }

  /** In simple mode, reports that the last Ready has been processed. */
  advance(): void {
    this.#guard(() => {
      for (const input of this.#output.advance()) step(this.core, input);
    });
  }

  /**
   * Applies a configuration entry. Call it on every member before reporting the entry as applied.
   * To reject an entry, skip the call; all hosts must make the same decision.
   *
   * @returns the configuration as of that entry
   * @throws QuorateError `unsafe-change`; then nothing changed
   */
  applyChange(change: ConfigurationChange): ConfigurationState {
    return this.#guard(() => handleChange(this.core, change));
  }

  /**
   * Reports that this member has lost log entries. It neither votes nor counts towards a quorum
   * until it has recovered. The host must persist this condition first.
   */
  becomeSuspect(): void {
    this.#guard(() => becomeSuspect(this.core, { votes: false }));
  }

  /**
   * Stops this member from ever campaigning. If it is leader, the host should transfer leadership.
   */
  renounce(): void {
    this.core.renounced = true;
  }

  /**
   * For a member that may have lost its votes: reports the highest term among all other voters,
   * once the host has asked each of them.
   */
  settleVotes(term: number): void {
    this.#guard(() => settleVotes(this.core, term));
  }

  status(): Status {
    return statusOf(this.core);
  }

  #guard<Result>(action: () => Result): Result {
    if (this.#failure !== undefined) {
      throw new AssertionError(`this instance has failed: ${String(this.#failure)}`);
    }
    try {
      const result = action();
      assertInvariants(this.core, this.#watermarks);
      return result;
    } catch (error) {
      // After any error other than a rejected input, the state can no longer be trusted.
      if (!(error instanceof QuorateError)) this.#failure = error;
      throw error;
    }
  }
}
