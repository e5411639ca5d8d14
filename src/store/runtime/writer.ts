/** Writes: each one a transaction that takes effect once, however often it has to be sent. */
import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NamesOf } from '../../base/known-options.ts';
import { compareOf, rangeRequest, txnRequest } from '../../mvcc/make-request.ts';
import type {
  Compare,
  KeyValue,
  TxnOperation,
  TxnOperationResponse,
  TxnRequest,
  TxnResponse,
} from '../../mvcc/request.ts';
import type { AttemptLimits } from '../backends/home.ts';
import { type Asking, type CallOptions, callOptionNames, type Earlier } from './asking.ts';
import { type Receipt, withdrawn } from './receipts.ts';
import type { Session, SessionKeeper } from './session.ts';

/**
 * Proof of holding a lock, or of leading: the key that it rests on, and the revision at which that
 * was created, which grows from holder to holder. It can be sent to other processes as JSON.
 */
export interface Fence {
  readonly key: string;
  readonly fencingToken: number;
}

/** What may be said of every write. */
export interface WriteOptions extends CallOptions {
  /** Write only while this lock is held: else the write fails as `lock-lost`. */
  readonly holding?: Fence | undefined;
}

export const writeOptionNames: NamesOf<WriteOptions> = { ...callOptionNames, holding: true };

/** What is to be written, and when. */
export interface Draft {
  /** All of it must hold. */
  readonly compare?: readonly Compare[];
  readonly operations: readonly TxnOperation[];
  /** What to read or write at the same revision, if something does not hold. */
  readonly otherwise?: readonly TxnOperation[];
}

/** What became of it. */
export type Written =
  | {
      readonly succeeded: true;
      /** The revision that the write has made. */
      readonly revision: number;
      /** The keys that each operation has read or taken away; nothing where the answer was lost. */
      readonly found: readonly (readonly KeyValue[])[];
    }
  | {
      readonly succeeded: false;
      readonly revision: number;
      /** The keys that were read instead, one list for each operation. */
      readonly found: readonly (readonly KeyValue[])[];
    };

/** A write on its way. */
interface Attempted {
  readonly session: Session;
  readonly receipt: Receipt;
  readonly draft: Draft;
}

export class Writer {
  readonly #asking: Asking;
  readonly #sessions: SessionKeeper;

  constructor(asking: Asking, sessions: SessionKeeper) {
    this.#asking = asking;
    this.#sessions = sessions;
  }

  /**
   * Writes, if all comparisons hold.
   *
   * @param draft what to write; asked again if the session that it may hang keys on was lost
   * @throws QuorateError `lock-lost`, `timeout`, `aborted`, `closing`, or what the cluster refuses
   */
  async write(options: WriteOptions, draft: (session: Session) => Draft): Promise<Written> {
    const { holding } = options;
    let attempted: Attempted | undefined;
    const written = await this.#asking.ask(
      { ...options, writes: true },
      async (limits, earlier) => {
        await this.#asking.held;
        for (;;) {
          if (attempted === undefined || (!attempted.session.alive && !earlier.unsure)) {
            const session = await this.#session();
            const receipt = session.receipts.take();
            attempted = { session, receipt, draft: fenced(draft(session), holding) };
          }
          const answer = await this.#attempt(attempted, limits, earlier);
          if (answer !== undefined) return answer;
        }
      },
    );
    if (holding === undefined || written.succeeded) return written;
    const [[held] = [], ...found] = written.found;
    if (held?.createRevision === holding.fencingToken) return { ...written, found };
    throw new QuorateError('lock-lost', `${holding.key} is not held any more`, {
      details: { fencingToken: holding.fencingToken },
    });
  }

  /** That there is no session does not mean that anything was written. */
  async #session(): Promise<Session> {
    try {
      return await this.#sessions.current();
    } catch (error) {
      if (!(error instanceof QuorateError) || !error.maybeApplied) throw error;
      throw new QuorateError(error.code, error.message, { cause: error });
    }
  }

  /** Undefined: the session is gone, and nothing was written. */
  async #attempt(
    attempted: Attempted,
    limits: AttemptLimits,
    { unsure }: Earlier,
  ): Promise<Written | undefined> {
    const { session, receipt, draft } = attempted;
    const { receipts } = session;
    const { compare = [], operations, otherwise = [] } = draft;
    const request = txnRequest(
      [receipts.unused(receipt), ...compare],
      [receipts.put(receipt, ''), ...operations],
      [receipts.read(receipt), ...otherwise],
    );
    const response = await this.#transact(session, request, limits);
    if (response === undefined) return this.#sessionGone(session, unsure);
    if (response.succeeded) {
      const [, ...found] = response.responses.map(keysOf);
      return { ...done(attempted, response.revision), found };
    }
    const refused = { succeeded: false, revision: response.revision } as const;
    const [[found] = [], ...rest] = response.responses.map(keysOf);
    if (found === undefined && receipt.version > 0) return this.#sessionGone(session, unsure);
    if ((found?.version ?? 0) > receipt.version) {
      const before = outcomeOf(attempted, found!);
      return before ?? { ...refused, found: rest };
    }
    if (!unsure) {
      receipts.giveBack(receipt);
      return { ...refused, found: rest };
    }
    return (await this.#withdraw(attempted, limits)) ?? { ...refused, found: rest };
  }

  /**
   * What was sent earlier may still arrive, when its comparisons may hold: takes its receipt away.
   * @returns the write, if it was quicker
   */
  async #withdraw(attempted: Attempted, limits: AttemptLimits): Promise<Written | undefined> {
    const { session, receipt } = attempted;
    const { receipts } = session;
    const request = txnRequest(
      [receipts.unused(receipt)],
      [receipts.put(receipt, withdrawn)],
      [receipts.read(receipt)],
    );
    const response = await this.#transact(session, request, limits);
    if (response === undefined) return this.#sessionGone(session, true);
    if (response.succeeded) {
      done(attempted, response.revision);
      return undefined;
    }
    const [[found] = []] = response.responses.map(keysOf);
    return found === undefined ? this.#sessionGone(session, true) : outcomeOf(attempted, found);
  }

  /** Undefined where the session's lease is gone. */
  async #transact(
    session: Session,
    request: TxnRequest,
    limits: AttemptLimits,
  ): Promise<TxnResponse | undefined> {
    const { home } = this.#asking;
    try {
      return await home.transact(request, limits);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'lease-not-found') throw error;
      // It may have been another lease than that of the session.
      if ((await home.keepLease(session.lease, limits)) > 0) throw error;
      return undefined;
    }
  }

  #sessionGone(session: Session, unsure: boolean): undefined {
    session.lose('the cluster has given this process up');
    if (!unsure) return undefined;
    const text = 'the cluster gave this process up before it could answer';
    throw new QuorateError('outcome-unknown', text, { maybeApplied: true });
  }
}

/** Holds while the key was not written since; 0: while there is none. */
export function unchanged(key: Uint8Array, revision: number): Compare {
  return compareOf(key, 'equal', { target: 'mod', modRevision: revision });
}

function fenced(draft: Draft, holding: Fence | undefined): Draft {
  if (holding === undefined) return draft;
  const { key, fencingToken: createRevision } = holding;
  const { compare = [], operations, otherwise = [] } = draft;
  return {
    compare: [compareOf(key, 'equal', { target: 'create', createRevision }), ...compare],
    operations,
    otherwise: [rangeRequest(key), ...otherwise],
  };
}

function done({ session, receipt }: Attempted, revision: number): Written {
  receipt.version++;
  session.receipts.giveBack(receipt);
  return { succeeded: true, revision, found: [] };
}

/** What the receipt of a write tells; undefined where it was withdrawn. */
function outcomeOf(attempted: Attempted, found: KeyValue): Written | undefined {
  assert(found.version === attempted.receipt.version + 1, 'somebody else has written a receipt');
  const written = done(attempted, found.modRevision);
  return found.value.length === 0 ? written : undefined;
}

function keysOf(response: TxnOperationResponse): readonly KeyValue[] {
  if (response.type === 'range') return response.kvs;
  return response.type === 'delete-range' ? response.prevKvs : [];
}
