/**
 * Tells a new adapter when its peers have answered its first heartbeat. The topic's recent messages
 * show which peers to expect. A peer counts only once it answers, because it may have crashed
 * since.
 */
import { MessageType } from 'socket.io-adapter';
import type { Clock } from '../../ports/clock.ts';
import { after } from '../../ports/sleep.ts';
import type { BusMessage, PastBatch } from './bus.ts';

/** Socket.IO accepts messages from this sender without counting it as a server. */
export const anonymousUid = 'emitter';
const answerMsMax = 1_000;

export class Discovery {
  readonly #clock: Clock;
  readonly #heartbeatTimeoutMs: number;
  readonly #awaitsServer: () => boolean;
  readonly #expected = new Map<string, { readonly nsp: string; readonly untilMs: number }>();
  readonly #waiters = new Set<() => void>();
  /** Until this time, there may be peers that the messages read from the topic did not reveal. */
  #incompleteUntilMs = 0;

  /** @param awaitsServer whether a server that sends no heartbeats has yet to answer */
  constructor(clock: Clock, heartbeatTimeoutMs: number, awaitsServer: () => boolean) {
    this.#awaitsServer = awaitsServer;
    this.#clock = clock;
    this.#heartbeatTimeoutMs = heartbeatTimeoutMs;
  }

  recall({ messages, sentMs, followsGap }: PastBatch): void {
    const untilMs = sentMs + this.#heartbeatTimeoutMs;
    if (followsGap) this.#incompleteUntilMs = untilMs;
    for (const { type, uid, nsp } of messages) {
      if (type === MessageType.ADAPTER_CLOSE) this.#expected.delete(uid);
      else if (uid !== anonymousUid) this.#expected.set(uid, { nsp, untilMs });
    }
  }

  received({ uid }: BusMessage): void {
    this.#expected.delete(uid);
    this.recheck();
  }

  recheck(): void {
    // It scans all peers, so ask once instead of for each namespace.
    if (this.#waiters.size === 0 || this.#awaitsServer()) return;
    for (const check of this.#waiters) check();
  }

  answered(nsp: string): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        cancel();
        this.#waiters.delete(check);
        resolve();
      };
      const check = (): void => {
        if (!this.#expectsPeer(nsp)) finish();
      };
      const cancel = after(this.#clock, answerMsMax, finish);
      this.#waiters.add(check);
      if (!this.#awaitsServer()) check();
    });
  }

  #expectsPeer(nsp: string): boolean {
    const nowMs = this.#clock.wallMs();
    for (const [uid, peer] of this.#expected) {
      if (peer.untilMs <= nowMs) this.#expected.delete(uid);
      else if (peer.nsp === nsp) return true;
    }
    return nowMs < this.#incompleteUntilMs;
  }
}
