/**
 * Backups for processes that are not members. The first call starts a backup and returns its name,
 * and later calls fetch its bytes in order. A call whose response was lost can be repeated, because
 * the last chunk is retained until the next is requested. An idle backup expires.
 *
 *     begin: options (JSON) → the backup's name (JSON)
 *     next:  its name and the bytes received so far (JSON) → whether more follows (1 byte) · data
 */

import { QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Ports } from '../../ports/ports.ts';
import type { Backup } from './backups.ts';

/** Options of `Client.backup`. */
export interface BackupAsked {
  /** The groups to include. Default: all that are open on the member. */
  readonly groups?: readonly string[];
  /** `local` needs no quorum, but may miss acknowledged writes. Default `linearizable`. */
  readonly consistency?: 'linearizable' | 'local';
  /** Waits until the member has applied this index. Default: none. */
  readonly at?: number;
  /** The timeout of each request to the member. Default 30,000. */
  readonly timeoutMs?: number;
}

/** A request from a client. */
export type BackupCall =
  | ({ readonly type: 'begin'; readonly isWholeLog?: boolean } & BackupAsked)
  | { readonly type: 'next'; readonly name: string; readonly offset: number };

/** The first byte of a response when more data follows. */
export const backupMore = 1;

type Begin = (options: BackupAsked, isWholeLog: boolean) => Backup;

interface Session {
  readonly iterator: AsyncIterator<Uint8Array, void>;
  readonly backup: Backup;
  /** The fetch in flight, or the most recent one. */
  last: { readonly offset: number; readonly answer: Promise<Uint8Array> } | undefined;
  usedMs: number;
  /** Whether the backup has been fully fetched. The session is then kept only to serve a retry. */
  ended: boolean;
}

/** The limit on concurrent sessions. */
const sessionsMax = 4;
const idleMsMax = 30_000;
const answerBytesMin = 192 * 2 ** 10;

export class BackupCalls {
  readonly #ports: Pick<Ports, 'clock' | 'crypto'>;
  readonly #begin: Begin;
  readonly #sessions = new Map<string, Session>();
  #cancelWatch: Cancel | undefined;

  constructor(ports: Pick<Ports, 'clock' | 'crypto'>, begin: Begin) {
    this.#ports = ports;
    this.#begin = begin;
  }

  /**
   * @throws QuorateError `malformed-message`, `over-quota`, `unknown-transfer`, or an error of the
   * backup stream
   */
  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const call = decodeCall(payload);
    if (call.type === 'begin') return this.#handleBegin(call);
    const { name, offset } = call;
    const session = this.#sessions.get(name);
    if (session === undefined) {
      throw new QuorateError(
        'unknown-transfer',
        'the backup stream has ended or expired: start a new backup',
      );
    }
    session.usedMs = this.#ports.clock.monotonicMs();
    if (session.last?.offset === offset) return session.last.answer;
    const before = await session.last?.answer;
    const expected = (session.last?.offset ?? 0) + (before === undefined ? 0 : before.length - 1);
    if (offset !== expected) {
      throw new QuorateError(
        'malformed-message',
        `expected backup offset ${expected}, got ${offset}`,
      );
    }
    const answer = this.#fetch(session);
    session.last = { offset, answer };
    return answer.catch((error: unknown) => {
      this.#sessions.delete(name);
      throw error;
    });
  }

  #handleBegin({
    type: _,
    isWholeLog,
    ...options
  }: BackupCall & { readonly type: 'begin' }): Uint8Array {
    for (const [name, { ended }] of this.#sessions) {
      if (ended && this.#sessions.size >= sessionsMax) this.#sessions.delete(name);
    }
    if (this.#sessions.size >= sessionsMax) {
      throw new QuorateError('over-quota', `too many backups in progress (limit: ${sessionsMax})`);
    }
    const backup = this.#begin(options, isWholeLog === true);
    const name = this.#ports.crypto.randomBytes(16).toHex();
    const usedMs = this.#ports.clock.monotonicMs();
    const iterator = backup[Symbol.asyncIterator]();
    this.#sessions.set(name, { iterator, backup, last: undefined, usedMs, ended: false });
    this.#watch();
    return encodeJson({ name, missing: backup.missing });
  }

  async #fetch(session: Session): Promise<Uint8Array> {
    const { iterator } = session;
    const parts: Uint8Array[] = [];
    let length = 1;
    let more = true;
    while (more && length < answerBytesMin) {
      const step = await iterator.next();
      if (step.done === true) more = false;
      else {
        parts.push(step.value);
        length += step.value.length;
      }
    }
    session.ended = !more;
    return joinBytes([Uint8Array.of(more ? backupMore : 0), ...parts]);
  }

  #watch(): void {
    if (this.#cancelWatch !== undefined) return;
    this.#cancelWatch = this.#ports.clock.after(idleMsMax / 3, () => {
      this.#cancelWatch = undefined;
      const nowMs = this.#ports.clock.monotonicMs();
      for (const [name, { usedMs, iterator }] of this.#sessions) {
        if (nowMs - usedMs < idleMsMax) continue;
        this.#sessions.delete(name);
        void iterator.return?.();
      }
      if (this.#sessions.size > 0) this.#watch();
    });
  }

  /** Drops all sessions. */
  stop(): void {
    this.#cancelWatch?.();
    this.#sessions.clear();
  }
}

function decodeCall(payload: Uint8Array): BackupCall {
  try {
    const call = parseJson(new TextDecoder().decode(payload)) as BackupCall;
    if (call.type === 'begin' || (call.type === 'next' && typeof call.name === 'string'))
      return call;
  } catch {
    // Reported as malformed below.
  }
  throw new QuorateError('malformed-message', 'malformed backup request');
}
