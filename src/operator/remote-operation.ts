/** Implements the operator API for embedded members, through any member's listener. */

import { QuorateError } from '../base/errors.ts';
import { latestRelease } from '../base/features.ts';
import { hasCode } from '../base/has-code.ts';
import { olderReplicaError } from '../member/cluster/finalize-release.ts';
import type { ManagedStatus } from '../member/cluster/manager.ts';
import { decimalId, embeddedMemberId } from '../member/cluster/member-lookup.ts';
import type { TxnRequest } from '../mvcc/request.ts';
import { isMajority } from '../raft/quorum.ts';
import type { RemoteBackend } from '../store/backends/remote-backend.ts';
import type { OperatedMember, Operation } from './operation.ts';

/**
 * Each attempt waits 1.5 s for the voters, so three outlast the 4 s after which a silent connection
 * is closed.
 */
const removalAttemptsMax = 3;

export class RemoteOperation implements Operation {
  readonly #backend: RemoteBackend;
  readonly #limits: { readonly timeoutMs: number };

  /** @param backend is closed by its store */
  constructor(backend: RemoteBackend, timeoutMs: number) {
    this.#limits = { timeoutMs };
    this.#backend = backend;
  }

  async members(): Promise<readonly OperatedMember[]> {
    const { members, asked, problems = [] } = await this.#status({ faults: true });
    return members.map(({ id, name, address, role, leader, reachable, faults = [] }) => ({
      id: decimalId(id, members),
      name,
      addresses: [address],
      clientUrls: [],
      role: role === 'voter' ? 'voter' : 'learner',
      leader,
      reachable,
      problems: id === asked ? problems : faults,
    }));
  }

  async managed(): Promise<ManagedStatus | undefined> {
    return (await this.#status({ roles: true })).managed;
  }

  async add(address: string, { learner }: { readonly learner: boolean }): Promise<void> {
    if (!learner) {
      const text =
        'embedded members cannot be added remotely: open the new member with "join" and the secret';
      throw new QuorateError('invalid-config', text);
    }
    await this.#backend.cluster({ type: 'announce-learner', address }, this.#limits);
  }

  async remove(member: string, { force }: { readonly force?: boolean } = {}): Promise<void> {
    const id = await this.#idOf(member);
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#backend.cluster(
          { type: 'remove', member: id, force: force === true },
          this.#limits,
        );
        return;
      } catch (error) {
        const isRejected =
          error instanceof QuorateError && error.code === 'unsafe-change' && !error.maybeApplied;
        if (!isRejected || attempt === removalAttemptsMax || !(await this.#othersAreConnected(id)))
          throw error;
      }
    }
  }

  /**
   * Whether a majority of the other voters is connected. If so, a removal is worth retrying: a
   * voter that did not respond may only have a blocked event loop.
   */
  async #othersAreConnected(leaving: number): Promise<boolean> {
    const { members } = await this.#status();
    const voters = members.filter(({ id, role }) => id !== leaving && role === 'voter');
    return isMajority(voters, ({ reachable }) => reachable);
  }

  async promote(member: string): Promise<void> {
    await this.#backend.cluster(
      { type: 'promote', member: await this.#idOf(member) },
      this.#limits,
    );
  }

  async finalizeRelease(): Promise<void> {
    try {
      const request = { type: 'finalize-up-to', release: latestRelease } as const;
      await this.#backend.cluster(request, this.#limits, true);
    } catch (error) {
      // An older member doesn't know the release.
      throw hasCode(error, 'malformed-message') ? olderReplicaError(error) : error;
    }
  }

  #status(parts: { readonly faults?: true; readonly roles?: true } = {}) {
    return this.#backend.cluster({ type: 'status', ...parts }, this.#limits, true);
  }

  async #idOf(member: string | number): Promise<number> {
    if (typeof member === 'number') return member;
    return embeddedMemberId(await this.#status(), String(member));
  }

  transact(request: TxnRequest, timeoutMs: number): Promise<unknown> {
    return this.#backend.call('transact', request, {
      timeoutMs,
      signal: new AbortController().signal,
    });
  }

  close(): void {}
}
