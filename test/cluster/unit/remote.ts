/** The members as a `ClusterConnection` sees them, without a network. */
import { vi } from 'vitest';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import { Client } from '../../../src/client/client.ts';
import { decodeRequest, type Position, type RolesRequest } from '../../../src/cluster/messages.ts';
import type { RequestOptions } from '../../../src/member/requests.ts';
import { backupOf } from './backups.ts';
import { rejecting } from './patterns.ts';
import type { Rig } from './rig.ts';

/** The position of a survivor that has applied group `g` up to this index. */
export function positionOf(index: number, more: Partial<Position> = {}): Position {
  return {
    groups: [{ name: 'g', index, term: 1, tail: [] }],
    isComplete: true,
    hasQuorum: false,
    ...more,
  };
}

export class Remote {
  /** The open connections, each with its target as `clusterId@address,address`. */
  readonly open = new Map<Client, string>();
  readonly sent: { request: RolesRequest; target: string; limits: RequestOptions }[] = [];
  respond: (request: RolesRequest, target: string) => object = rejecting('timeout');
  isLive = true;
  readonly findLive = vi.fn(async (_timeoutMs: number) => this.isLive);
  /** Both kinds of backup end at index 9. */
  readonly backup;
  readonly backupWholeLog;

  constructor(rig: Rig) {
    const backup = async (_options: object): Promise<AsyncIterable<Uint8Array>> =>
      backupOf(rig, [{ index: 9 }]);
    this.backup = vi.fn(backup);
    this.backupWholeLog = vi.fn(backup);
    const connect = this.#connect.bind(this);
    vi.spyOn(Client.prototype, 'redirect').mockImplementation(function (
      this: Client,
      clusterId,
      members,
    ) {
      connect(this, `${clusterId}@${members.map(({ address }) => address)}`);
    });
  }

  get last() {
    return this.sent.at(-1)!;
  }

  #connect(client: Client, target: string): void {
    const { findLive, backup, backupWholeLog } = this;
    this.open.set(client, target);
    const run = (limits: RequestOptions, work: (attempts: object) => unknown) =>
      work({
        request: async (_kind: string, { bytes }: { bytes: Uint8Array }) => {
          const request = decodeRequest(bytes.subarray(1));
          this.sent.push({ request, target, limits });
          return encodeJson(await this.respond(request, target));
        },
      });
    const close = () => {
      this.open.delete(client);
      return Client.prototype.close.call(client);
    };
    Object.assign(client.requests, { run });
    Object.assign(client, { findLive, backup, backupWholeLog, close });
  }
}
