/**
 * Serf's internal queries, which the application never sees: liveness (`_serf_ping`), name
 * conflicts (`_serf_conflict`) and keyring changes (`_serf_install-key` and related).
 */

import type { Address, KeyOperation, Outcome, QueryKey } from './api.ts';
import type { Context } from './context.ts';
import { type MemberTable, sameAddress } from './member-table.ts';
import type { Membership } from './membership.ts';
import type { Queries } from './queries.ts';
import {
  decodeConflictResponse,
  decodeKeyRequest,
  decodeKeyResponse,
  decodeTags,
} from './wire/decode-serf.ts';
import type { Keyring } from './wire/keyring.ts';
import {
  encodeConflictResponse,
  encodeKeyRequest,
  encodeKeyResponse,
  type KeyResponse,
  type QueryMessage,
} from './wire/serf-messages.ts';
import { bytesOfText, textOf } from './wire/text.ts';
import { WireError } from './wire/wire-error.ts';

/** The name prefix of internal queries, which never reach the application. */
export const internalPrefix = '_serf_';
const keyQueries = ['install-key', 'use-key', 'remove-key', 'list-keys'] as const;
type KeyQuery = (typeof keyQueries)[number];
/** Serf's status code for a live member. */
const statusAlive = 1;
/** Bytes reserved in a response for the name, key and framing. */
const answerFrameBytes = 128;
/** How much of a disk error goes into a response. */
const errorCharactersMax = 200;

export class InternalQueries {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #membership: () => Membership;
  readonly #keyring: Keyring;
  readonly #queries: Queries;
  readonly #mustGo: (reason: string) => void;
  readonly #savesKeys: boolean;
  /** The responses that wait until the driver has saved a change of the keyring, by its id. */
  readonly #unsaved = new Map<number, (fault: string | undefined) => void>();
  #lastChange = 0;
  #resolving = false;

  constructor(parts: {
    context: Context;
    table: MemberTable;
    membership: () => Membership;
    keyring: Keyring;
    savesKeys: boolean;
    queries: Queries;
    /** Called when the majority assigns our name to another member. */
    mustGo: (reason: string) => void;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#membership = parts.membership;
    this.#keyring = parts.keyring;
    this.#savesKeys = parts.savesKeys;
    this.#queries = parts.queries;
    this.#mustGo = parts.mustGo;
  }

  /** Handles an internal query. Returns false if the query is for the application. */
  take(query: QueryMessage, answer: (payload: Uint8Array) => void): boolean {
    if (!query.name.startsWith(internalPrefix)) return false;
    const name = query.name.slice(internalPrefix.length);
    try {
      const keyQuery = keyQueries.find((known) => known === name);
      if (keyQuery !== undefined) this.#answerKeyQuery(keyQuery, query.payload, answer);
      else if (name === 'conflict') this.#answerConflict(query.payload, answer);
      else if (name !== 'ping') this.#context.count('queries-internal-unknown');
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#context.count(`query-${error.reason}`);
    }
    return true;
  }

  /** Changes or lists the keys of all members. */
  queryKeys(
    operation: KeyOperation,
    relayFactor: number,
    done: (outcome: Outcome & { type: 'keys' }) => void,
  ): void {
    const members = this.#table.living;
    const messages = new Map<string, string>();
    const keys = new Map<string, number>();
    const primaryKeys = new Map<string, number>();
    let [responses, errors] = [0, 0];
    const countOne = (counts: Map<string, number>, text: string) =>
      counts.set(text, (counts.get(text) ?? 0) + 1);
    const queryName = operation.kind === 'list' ? 'list-keys' : `${operation.kind}-key`;
    let ended = false;
    // Our own response may arrive synchronously, before `key` is assigned.
    let key: QueryKey | undefined;
    key = this.#queries.start({
      name: internalPrefix + queryName,
      payload: encodeKeyRequest(operation.kind === 'list' ? undefined : operation.key),
      relayFactor,
      answered: (from, payload) => {
        const response = readKeyResponse(payload);
        responses++;
        if (!response.result) errors++;
        if (response.message !== '') messages.set(from, response.message);
        for (const text of response.keys) countOne(keys, text);
        if (response.primaryKey !== '') countOne(primaryKeys, response.primaryKey);
        // Finish early once every member has responded.
        if (responses < members) return;
        ended = true;
        if (key !== undefined) this.#queries.cancel(key);
      },
      done: () => done({ type: 'keys', members, responses, errors, messages, keys, primaryKeys }),
    });
    if (ended) this.#queries.cancel(key);
  }

  /** Responds to the key query that caused this change, now that the driver has tried to save it. */
  keyringSaved(change: number, error: string | undefined): void {
    const fault = error && `could not save the keyring: ${error.slice(0, errorCharactersMax)}`;
    this.#unsaved.get(change)?.(fault);
    this.#unsaved.delete(change);
  }

  /** Resolves a name conflict by asking the other members which address they have for our name. */
  resolveConflict(claimant: Address): void {
    const { self } = this.#membership();
    if (this.#resolving || !this.#queries.hasCapacity) return;
    const where = `${claimant.host}:${claimant.port}`;
    this.#context.log('error', `our name '${self.name}' is also used at ${where}`);
    if (!this.#context.settings.resolveNameConflicts) return;
    this.#resolving = true;
    let [responses, ours] = [0, 0];
    this.#queries.start({
      name: `${internalPrefix}conflict`,
      payload: bytesOfText(self.name),
      answered: (_, payload) => {
        try {
          const { address } = decodeConflictResponse(payload);
          responses++;
          if (sameAddress(address, self.address)) ours++;
        } catch (error) {
          if (!(error instanceof WireError)) throw error;
        }
      },
      done: () => {
        this.#resolving = false;
        const majority = Math.floor(responses / 2) + 1;
        if (ours >= majority) return;
        this.#mustGo(
          `name conflict: only ${ours} of ${responses} members know '${self.name}' at our address`,
        );
      },
    });
  }

  #answerConflict(payload: Uint8Array, answer: (payload: Uint8Array) => void): void {
    const name = textOf(payload);
    // A member does not vote on a conflict over its own name.
    if (name === this.#membership().self.name) return;
    const record = this.#table.get(name);
    if (record === undefined) return;
    answer(
      encodeConflictResponse({ ...record, tags: decodeTags(record.meta), status: statusAlive }),
    );
  }

  #answerKeyQuery(
    query: KeyQuery,
    payload: Uint8Array,
    answer: (payload: Uint8Array) => void,
  ): void {
    if (!this.#keyring.encrypts) {
      const message = 'Keyring is empty (encryption not enabled)';
      answer(encodeKeyResponse({ result: false, message, keys: [], primaryKey: '' }));
      return;
    }
    if (query === 'list-keys') {
      answer(this.#listKeys());
      return;
    }
    const key = decodeKeyRequest(payload);
    let fault: string | undefined;
    if (this.#unsaved.size >= this.#context.settings.queriesMax) fault = 'the disk is too slow';
    else if (query === 'install-key') fault = this.#keyring.install(key);
    else if (query === 'use-key') fault = this.#keyring.use(key);
    else fault = this.#keyring.remove(key);
    const respond = (message: string | undefined) => {
      const result = message === undefined;
      answer(encodeKeyResponse({ result, message: message ?? '', keys: [], primaryKey: '' }));
    };
    if (fault !== undefined) {
      this.#context.log('error', `${query} failed: ${fault}`);
      respond(fault);
      return;
    }
    const change = ++this.#lastChange;
    this.#context.emit({ type: 'keyring', keys: this.#keyring.keys, change });
    if (this.#savesKeys) this.#unsaved.set(change, respond);
    else respond(undefined);
  }

  /** Lists as many keys as fit in a response. The message reports any truncation. */
  #listKeys(): Uint8Array {
    const keys = this.#keyring.keys.map((key) => key.toBase64());
    const primaryKey = keys[0]!;
    const bytesMax = this.#context.settings.queryResponseBytesMax - answerFrameBytes;
    for (let shown = keys.length; ; shown--) {
      const message =
        shown === keys.length
          ? ''
          : `Truncated key list response, showing first ${shown} of ${keys.length} keys`;
      const list = keys.slice(0, shown);
      const payload = encodeKeyResponse({ result: true, message, keys: list, primaryKey });
      if (payload.length <= bytesMax || shown === 0) return payload;
    }
  }
}

function readKeyResponse(payload: Uint8Array): KeyResponse {
  try {
    return decodeKeyResponse(payload);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    return { result: false, message: 'malformed response', keys: [], primaryKey: '' };
  }
}
