/** Fetches a backup from a member through sequential calls. */
import { encodeJson } from '../base/json-bytes.ts';
import { type BackupAsked, type BackupCall, backupMore } from '../member/backup/backup-calls.ts';
import type { RequestOptions } from '../member/requests.ts';
import type { ClientRequests } from './requests.ts';

/** Allows time to wait for a quorum, for an index to be applied and for the member's disk. */
const timeoutMsDefault = 30_000;

/** A backup stream from `Client.backup`. */
export class ClientBackup implements AsyncIterable<Uint8Array> {
  /** Groups that are omitted because they are not open on the member that takes the backup. */
  readonly missing: readonly string[];
  readonly #requests: ClientRequests;
  readonly #options: RequestOptions;
  readonly #name: string;

  private constructor(
    requests: ClientRequests,
    options: RequestOptions,
    { name, missing }: { readonly name: string; readonly missing: readonly string[] },
  ) {
    this.#requests = requests;
    this.#options = options;
    this.#name = name;
    this.missing = missing;
  }

  /** Use `Client.backup`. */
  static async begin(
    requests: ClientRequests,
    {
      signal,
      timeoutMs = timeoutMsDefault,
      ...backupOptions
    }: BackupAsked & RequestOptions & { readonly isWholeLog?: boolean },
  ): Promise<ClientBackup> {
    const options = { timeoutMs, ...(signal === undefined ? {} : { signal }) };
    const call: BackupCall = { type: 'begin', timeoutMs, ...backupOptions };
    const answer = await send(requests, options, call);
    const begun = JSON.parse(new TextDecoder().decode(answer)) as {
      readonly name: string;
      readonly missing: readonly string[];
    };
    return new ClientBackup(requests, options, begun);
  }

  /** @throws QuorateError if the member aborts the backup or does not respond */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    for (let offset = 0; ;) {
      const call: BackupCall = { type: 'next', name: this.#name, offset };
      const answer = await send(this.#requests, this.#options, call);
      offset += answer.length - 1;
      yield answer.subarray(1);
      if (answer[0] !== backupMore) return;
    }
  }
}

function send(requests: ClientRequests, options: RequestOptions, call: BackupCall) {
  const bytes = encodeJson(call);
  return requests.run(options, (request) => request.request('backup', { group: '', bytes }));
}
