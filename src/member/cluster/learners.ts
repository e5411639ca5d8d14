/**
 * Permanent learners. An ordinary new member votes in each group as soon as it has caught up. One
 * that was added as a learner stays out of every quorum until an operator promotes it, which allows
 * trying out a member or keeping a remote copy.
 */
import type { SystemCommand } from '../../engine/cluster/system-machine.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { RequestOptions } from '../requests.ts';

type Propose = (command: SystemCommand, options: RequestOptions) => Promise<unknown>;

/** Announces and promotes learners; `Member.learners`. */
export class Learners {
  readonly #propose: Propose;
  readonly #idOf: (member: MemberId | string) => MemberId;

  /** @param propose proposes a command to the system group */
  constructor(propose: Propose, idOf: (member: MemberId | string) => MemberId = Number) {
    this.#idOf = idOf;
    this.#propose = propose;
  }

  /**
   * Keeps the member that joins from this address a learner until it is promoted.
   * @param address the `host:port` that the new member advertises
   * @throws QuorateError `over-quota`, `timeout`, `aborted`
   */
  async announce(address: string, options: RequestOptions = {}): Promise<void> {
    await this.#propose({ type: 'announce-learner', address }, options);
  }

  /**
   * Undoes {@link Learners.announce} if no member has joined from that address yet.
   * @throws QuorateError `timeout`, `aborted`
   */
  async retract(address: string, options: RequestOptions = {}): Promise<void> {
    await this.#propose({ type: 'retract-learner', address }, options);
  }

  /**
   * Promotes a learner. It votes in each group once it has caught up with that group's leader.
   * @throws QuorateError `unknown-member`, `timeout`, `aborted`
   */
  async promote(member: MemberId | string, options: RequestOptions = {}): Promise<void> {
    await this.#propose({ type: 'promote-member', id: this.#idOf(member) }, options);
  }
}
