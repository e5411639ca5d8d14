/** Closes a member gracefully: logs the hashes of its last commands, and then transfers its leadership. */
import type { Context } from './context.ts';
import { handOver } from './group/transfers.ts';
import type { HashChecks } from './guards/hash-checks.ts';
import type { GroupId } from './ids.ts';

/** A group with a quorum needs two round trips for that. */
const loggingMsMax = 500;

export class Closing {
  readonly #context: Context;
  readonly #hashes: HashChecks;
  #beganMs = 0;
  /** For each group, the last command whose hash is awaited. */
  #unlogged: (readonly [GroupId, number])[] = [];

  constructor(context: Context, hashes: HashChecks) {
    this.#context = context;
    this.#hashes = hashes;
  }

  begin(): void {
    const context = this.#context;
    if (context.state !== 'running') return;
    context.state = 'closing';
    this.#beganMs = context.nowMs;
    this.#unlogged = [...context.replicas.values()].map((each) => [each.id, each.commandIndex]);
    this.step();
  }

  /** Stops the member once it has transferred all leadership, or when that times out. */
  step(): void {
    const { replicas, nowMs, peers, settings } = this.#context;
    const waitedMs = nowMs - this.#beganMs;
    if (waitedMs < Math.min(loggingMsMax, settings.handOverMsMax)) {
      this.#unlogged = this.#unlogged.filter(([id, index]) => !this.#hashes.log(id, index));
      if (this.#unlogged.length > 0) return;
    }
    const led = [...replicas.values()].filter(({ role }) => role === 'leader');
    for (const replica of led) handOver(replica, peers);
    // Wait while another voter is connected: a new leader can transfer only once a follower
    // responds.
    const isAwaited = led.some(({ configuration }) =>
      configuration.voters.some((voter) => peers.isUp(voter)),
    );
    if (isAwaited && waitedMs < settings.handOverMsMax) return;
    this.#context.stop(null);
  }
}
