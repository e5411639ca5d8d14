/**
 * Moves the hub's sessions to the next leader, so that a planned change drops no message.
 *
 * A leader that steps down stops serving, and sends its sessions to the leader of the very next term. That
 * one serves nothing until it has them all, or has given up. So no message is accepted without the sessions
 * that it is for. If a term lies in between or anything fails, the sessions end, and their stores report gaps.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Leadership } from '../../member/groups/leadership.ts';
import type { Member } from '../../member/member.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { sleep } from '../../ports/sleep.ts';
import { leaderRequestKinds, type Proposer } from '../proposer.ts';
import type { ChannelHub } from './hub.ts';
import { addRecord, recordsOf, type Session } from './hub-session.ts';

export interface HandOverHost {
  readonly member: Member;
  readonly proposer: Proposer;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The sessions that a new leader is receiving. */
interface Incoming {
  readonly fromTerm: number;
  readonly sessions: Map<string, Session>;
  readonly ended: CancelController;
}

/** Less than a store waits for one response. */
const handOverMsMax = 2_000;
/** How long a closing leader waits for a successor. */
const transferMsMax = 1_000;
const checkEveryMs = 50;
const chunkBytesMin = 256 * 1024;

export class HandOver {
  /** While it is set, this leader must not serve channels. */
  arrival: Promise<void> | undefined;
  readonly #host: HandOverHost;
  readonly #hub: ChannelHub;
  /** The last leadership that had a leader. */
  #last: Leadership | undefined;
  /** The term in which the hub serves, if this member leads. */
  #servedTerm: number | undefined;
  #incoming: Incoming | undefined;
  #sending: Promise<void> | undefined;
  #changed = new CancelController();

  constructor(host: HandOverHost, hub: ChannelHub) {
    this.#host = host;
    this.#hub = hub;
    host.proposer.onLeaderCall(leaderRequestKinds.channelHandOver, async (chunk) =>
      this.#receive(chunk),
    );
    host.member.farewells.add(this.beforeClosing);
  }

  leadershipChanged(leadership: Leadership): void {
    const { term, leader, isLeader } = leadership;
    const previous = this.#last;
    const servedTerm = this.#servedTerm;
    if (leader !== 0) this.#last = leadership;
    this.#changed.fire(undefined);
    this.#changed = new CancelController();
    this.#servedTerm = isLeader ? term : undefined;
    if (this.#servedTerm === servedTerm) return;
    this.#endArrival();
    if (servedTerm !== undefined) this.#startSending(servedTerm);
    if (isLeader && previous?.term === term - 1 && !this.#host.member.isClosing)
      this.#expect(previous.term, previous.leader);
  }

  close(): void {
    this.#host.member.farewells.delete(this.beforeClosing);
    this.#endArrival();
    this.#changed.fire(undefined);
  }

  /** Passes leadership and the sessions on, while the service and its member still run. */
  readonly beforeClosing = (): Promise<void> | undefined => {
    const { member, proposer, logger } = this.#host;
    if (member.isClosing || proposer.closed) return undefined;
    if (this.arrival !== undefined) return this.arrival.then(this.beforeClosing);
    if (this.#hub.isEmpty) return this.#sending;
    const { voters } = proposer.group.status().configuration;
    if (!voters.some((id) => id !== member.id && this.#isUp(id))) return undefined;
    return proposer.group.transferLeadership(0, { timeoutMs: transferMsMax }).then(
      () => this.#sending,
      (err: unknown) => logger.debug({ err }, 'found no successor for the channels'),
    );
  };

  #isUp(peer: number): boolean {
    const { member } = this.#host;
    return !member.isClosing && member.engine.peers.isUp(peer);
  }

  #startSending(term: number): void {
    const sessions = this.#hub.release();
    const sending = this.#send(term, sessions)
      .catch((err: unknown) => this.#host.logger.debug({ err }, 'could not hand the channels over'))
      .finally(() => {
        if (this.#sending === sending) this.#sending = undefined;
      });
    if (sessions.length > 0) this.#sending = sending;
  }

  /** Also sends an empty list, because the next leader waits for it. */
  async #send(term: number, sessions: readonly Session[]): Promise<void> {
    const { proposer, clock } = this.#host;
    const deadlineMs = clock.monotonicMs() + handOverMsMax;
    const leftMs = (): number => deadlineMs - clock.monotonicMs();
    while (this.#last?.term === term && leftMs() > 0 && !proposer.closed)
      await sleep(clock, leftMs(), [this.#changed]);
    const hasSuccessor = this.#last?.term === term + 1 && !this.#last.isLeader;
    if (!hasSuccessor || this.#host.member.isClosing) return;
    for (const chunk of chunksOf(term, sessions))
      await proposer.callLeader(chunk, { timeoutMs: Math.max(1, leftMs()) });
  }

  #expect(fromTerm: number, from: number): void {
    const { member, clock } = this.#host;
    if (from === member.id || !this.#isUp(from)) return;
    const ended = new CancelController();
    const deadlineMs = clock.monotonicMs() + handOverMsMax;
    const mayArrive = (): boolean => this.#isUp(from) && clock.monotonicMs() < deadlineMs;
    const wait = async (): Promise<void> => {
      do await sleep(clock, checkEveryMs, [ended]);
      while (!ended.aborted && mayArrive());
      if (!ended.aborted) this.#endArrival();
    };
    this.#incoming = { fromTerm, sessions: new Map(), ended };
    this.arrival = wait();
  }

  #receive(chunk: Uint8Array): Uint8Array {
    const reader = new ByteReader(chunk.subarray(1));
    const incoming = this.#incoming;
    if (reader.number() !== incoming?.fromTerm)
      throw new QuorateError('leader-changed', 'the leader does not wait for these channels');
    const isLast = reader.byte() === 1;
    while (reader.remaining > 0) addRecord(incoming.sessions, reader.bytes());
    if (isLast) {
      this.#hub.adopt(incoming.sessions.values());
      this.#endArrival();
    }
    return new Uint8Array();
  }

  #endArrival(): void {
    this.#incoming?.ended.fire(undefined);
    this.#incoming = undefined;
    this.arrival = undefined;
  }
}

/** One is in flight at a time, so that Raft never queues behind much. */
function* chunksOf(term: number, sessions: readonly Session[]): Generator<Uint8Array, void> {
  const records: Uint8Array[] = [];
  let bytes = 0;
  const chunk = (isLast: boolean): Uint8Array => {
    const writer = new ByteWriter(bytes + 64).byte(leaderRequestKinds.channelHandOver);
    writer.number(term).byte(isLast ? 1 : 0);
    for (const record of records.splice(0)) writer.bytes(record);
    bytes = 0;
    return writer.finish();
  };
  for (const session of sessions)
    for (const record of recordsOf(session)) {
      records.push(record);
      bytes += record.length;
      if (bytes >= chunkBytesMin) yield chunk(false);
    }
  yield chunk(true);
}
