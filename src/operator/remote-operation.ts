/** Implements the operator API for embedded members, through any member's listener. */

import { QuorateError } from '../base/errors.ts';
import type { TxnRequest } from '../mvcc/request.ts';
import type { RemoteBackend } from '../store/backends/remote-backend.ts';
import type { OperatedMember, Operation } from './operation.ts';

export class RemoteOperation implements Operation {
  readonly #backend: RemoteBackend;

  /** @param backend is closed by its store */
  constructor(backend: RemoteBackend) {
    this.#backend = backend;
  }

  async members(): Promise<readonly OperatedMember[]> {
    const { members, asked, problems = [] } = await this.#backend.cluster({ type: 'status' });
    return members.map(({ id, name, address, role, leader, reachable }) => ({
      id: String(id),
      name,
      addresses: [address],
      clientUrls: [],
      role: role === 'voter' ? 'voter' : 'learner',
      leader,
      reachable,
      problems: id === asked ? problems : [],
    }));
  }

  async add(address: string, { learner }: { readonly learner: boolean }): Promise<void> {
    if (!learner) {
      const text =
        'embedded members cannot be added remotely: open the new member with "join" and the secret';
      throw new QuorateError('invalid-config', text);
    }
    await this.#backend.cluster({ type: 'announce-learner', address });
  }

  async remove(id: string): Promise<void> {
    await this.#backend.cluster({ type: 'remove', member: Number(id) });
  }

  async promote(id: string): Promise<void> {
    await this.#backend.cluster({ type: 'promote', member: Number(id) });
  }

  transact(request: TxnRequest, timeoutMs: number): Promise<unknown> {
    return this.#backend.transact(request, { timeoutMs, signal: new AbortController().signal });
  }

  close(): void {}
}
