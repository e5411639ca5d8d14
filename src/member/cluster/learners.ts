/**
 * Permanent learners. An ordinary new member votes in each group as soon as it has caught up. One that
 * was added as a learner stays out of every quorum until somebody promotes it, which makes it possible
 * to try out a member, or to keep a copy in a distant place.
 */
import type { SystemCommand } from '../../engine/cluster/system-machine.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { RequestOptions } from '../requests.ts';

type Propose = (command: SystemCommand, options: RequestOptions) => Promise<unknown>;

/** Announces and promotes learners; `Member.learners`. */
export class Learners {
  readonly #propose: Propose;

  /** @param propose to the system group */
  constructor(propose: Propose) {
    this.#propose = propose;
  }

  /**
   * Lets whoever joins from this address stay a learner until it is promoted.
   * @param address as the newcomer advertises it: `host:port`
   * @throws QuorateError `over-quota`, `timeout`, `aborted`
   */
  async announce(address: string, options: RequestOptions = {}): Promise<void> {
    await this.#propose({ type: 'announce-learner', address }, options);
  }

  /**
   * Takes back what {@link Learners.announce} said, if nobody has joined from there yet.
   * @throws QuorateError `timeout`, `aborted`
   */
  async retract(address: string, options: RequestOptions = {}): Promise<void> {
    await this.#propose({ type: 'retract-learner', address }, options);
  }

  /**
   * Lets a learner vote: in each group as soon as it keeps up with that group's leader.
   * @throws QuorateError `unknown-member`, `timeout`, `aborted`
   */
  async promote(id: MemberId, options: RequestOptions = {}): Promise<void> {
    await this.#propose({ type: 'promote-member', id }, options);
  }
}
