/** Puts and deletions as etcd counts them: by operation, not by how many keys each has changed. */
import type { TxnOperationResponse, TxnResponse } from '../mvcc/request.ts';
import type { AppliedCommand } from './machine.ts';

export class WriteCounts {
  puts = 0;
  deletions = 0;

  add({ command, events, value }: Pick<AppliedCommand, 'command' | 'events' | 'value'>): void {
    switch (command.type) {
      case 'put':
        this.puts++;
        break;
      case 'delete-range':
        this.deletions++;
        break;
      case 'txn':
        this.#addAll((value as TxnResponse).responses);
        break;
      case 'store':
        for (const { type } of events) {
          if (type === 'put') this.puts++;
          else this.deletions++;
        }
        break;
      // A revocation counts one deletion per key, because etcd removes a lease's keys one by one.
      case 'lease-revoke':
        this.deletions += events.length;
    }
  }

  #addAll(responses: readonly TxnOperationResponse[]): void {
    for (const response of responses) {
      if (response.type === 'put') this.puts++;
      else if (response.type === 'delete-range') this.deletions++;
      else if (response.type === 'txn') this.#addAll(response.responses);
    }
  }
}
