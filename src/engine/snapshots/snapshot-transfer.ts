/**
 * Sends snapshot files from the leader to a follower. Frames are addressed by offset, so a transfer
 * resumes after a broken connection. One frame is in flight at a time, under a rate limit, so other
 * messages are not delayed for long.
 *
 *     begin (which) → bytes already received · piece (offset, bytes) → ok · end → ok
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { emptyBytes } from '../../raft/entry.ts';
import type { InstallSnapshot } from '../../raft/message.ts';
import { callKinds } from '../call-kinds.ts';
import type { GroupId } from '../ids.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import type { CallResult } from '../peers/calls.ts';
import { frameBytesMax, snapshotPath } from './snapshot-format.ts';
import { readBytesMax, SnapshotReader } from './snapshot-reader.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import type { SentFrame } from './snapshot-stream.ts';

/** Identifies a transfer on both sides. */
interface TransferKey {
  readonly group: GroupId;
  readonly term: number;
  readonly index: number;
}

interface FrameSource {
  next(then: (frame: SentFrame | QuorateError) => void, into: Uint8Array): void;
  close(): void;
}

type CallSender = (kind: number, payload: Uint8Array, done: (result: CallResult) => void) => void;
type RespondToCall = (result: CallResult) => void;

/** The leader's side of a snapshot transfer. */
export class SnapshotSend {
  readonly message: InstallSnapshot;
  readonly group: GroupId;
  readonly #disk: DiskRequests;
  readonly #call: CallSender;
  readonly #ended: (error: QuorateError | null) => void;
  readonly #key: TransferKey;
  #reader: FrameSource | undefined;
  /** Reused for every frame, because V8 runs a full collection per few megabytes of new buffers. */
  readonly #readBuffer = new Uint8Array(readBytesMax);
  /** Reused too. A frame is sent only after the follower has acknowledged the previous one. */
  readonly #payload = new ByteWriter();
  /** The next frame, which is read while its predecessor is in flight. */
  #ahead: SentFrame | QuorateError | undefined;
  /** The bytes that the rate limit allows now. It may go negative by up to one frame. */
  #allowance = frameBytesMax;
  /** A request is in flight, or the transfer has ended. */
  #waiting = true;

  constructor(init: {
    readonly disk: DiskRequests;
    readonly group: GroupId;
    readonly message: InstallSnapshot;
    /** Takes the place of the file. */
    readonly stream?: FrameSource | undefined;
    readonly call: CallSender;
    readonly ended: (error: QuorateError | null) => void;
  }) {
    this.#disk = init.disk;
    this.#reader = init.stream;
    this.group = init.group;
    this.message = init.message;
    this.#call = init.call;
    this.#ended = init.ended;
    const { term, index } = init.message.snapshot;
    this.#key = { group: init.group, term, index };
  }

  /** Adds `bytes` to the allowance, capped at that amount or one frame, whichever is larger. */
  refill(bytes: number): void {
    this.#allowance = Math.min(this.#allowance + bytes, Math.max(bytes, frameBytesMax));
    this.#next();
  }

  /** Asks the follower for its offset, and resumes from there. May call `ended` synchronously. */
  begin(): void {
    this.#call(callKinds.snapshotBegin, encodeKey(this.#key).finish(), (result) => {
      if (!result.ok) return this.#end(result.error);
      const offset = new ByteReader(result.value).number();
      const path = snapshotPath(this.#key.group, this.#key.index);
      this.#reader ??= new SnapshotReader(this.#disk, path, offset);
      this.#waiting = false;
      this.#read();
    });
  }

  #read(): void {
    this.#reader!.next((frame) => {
      this.#ahead = frame;
      this.#next();
    }, this.#readBuffer);
  }

  #next(): void {
    const frame = this.#ahead;
    if (this.#waiting || this.#allowance <= 0 || frame === undefined) return;
    this.#waiting = true;
    this.#ahead = undefined;
    if (frame instanceof QuorateError) return this.#end(frame);
    this.#send(frame);
  }

  #send({ offset, bytes, kind }: SentFrame): void {
    const payload = encodeKey(this.#key, this.#payload.clear()).number(offset).raw(bytes).finish();
    // Only now that the frame is copied may the next read overwrite it.
    if (kind !== 'end') this.#read();
    this.#call(callKinds.snapshotPiece, payload, (result) => {
      if (!result.ok) return this.#end(result.error);
      this.#allowance -= bytes.length;
      if (kind === 'end') return this.#finish();
      this.#waiting = false;
      this.#next();
    });
  }

  #finish(): void {
    const payload = encodeKey(this.#key).number(this.message.term);
    this.#call(callKinds.snapshotEnd, payload.finish(), (result) =>
      this.#end(result.ok ? null : result.error),
    );
  }

  #end(error: QuorateError | null): void {
    this.#waiting = true;
    this.#reader?.close();
    this.#ended(error);
  }
}

/** The receiving side. Each group has at most one transfer at a time. */
export class SnapshotReceive {
  readonly #disk: DiskRequests;
  readonly #clusterId: number;
  readonly #receivers = new Map<GroupId, SnapshotReceiver>();
  /**
   * Groups whose last transfer is still finishing on disk, with the requests waiting for it. They
   * must wait because the next transfer could write to the same file.
   */
  readonly #ending = new Map<GroupId, (() => void)[]>();
  /** Accepted frames whose responses are delayed until the disk catches up. */
  held: { readonly receiver: SnapshotReceiver; readonly answer: RespondToCall }[] = [];

  constructor(disk: DiskRequests, clusterId: number) {
    this.#disk = disk;
    this.#clusterId = clusterId;
  }

  /** Responds with the number of bytes already received. */
  begin(payload: Uint8Array, answer: RespondToCall): void {
    this.#begin(decodeKey(new ByteReader(payload)), answer);
  }

  #begin(key: TransferKey, answer: RespondToCall): void {
    const { group } = key;
    const waiting = this.#ending.get(group);
    if (waiting !== undefined) {
      waiting.push(() => this.#begin(key, answer));
      return;
    }
    const known = this.#receivers.get(group);
    const same = known?.expected.index === key.index && known.expected.term === key.term;
    if (known !== undefined && !(same && known.failed === undefined)) {
      known.abandon(this.#endOf(group));
      return this.#begin(key, answer);
    }
    const receiver =
      known ?? new SnapshotReceiver(this.#disk, { clusterId: this.#clusterId, ...key });
    this.#receivers.set(group, receiver);
    answer({ ok: true, value: new ByteWriter(10).number(receiver.goodBytes).finish() });
  }

  /** Ends a group's transfer. Call the returned function once its file operations are done. */
  #endOf(group: GroupId): () => void {
    const waiting: (() => void)[] = [];
    this.#receivers.delete(group);
    this.#ending.set(group, waiting);
    return () => {
      this.#ending.delete(group);
      for (const begin of waiting) begin();
    };
  }

  /** @throws QuorateError `unknown-transfer`, `snapshot-damaged` */
  serveChunk(payload: Uint8Array, answer: RespondToCall): void {
    const reader = new ByteReader(payload);
    const receiver = this.#receiver(decodeKey(reader));
    const offset = reader.number();
    const wrong = receiver.take(offset, reader.raw(reader.remaining)) ?? receiver.failed;
    if (wrong !== undefined) {
      // Two streams of one index differ if history was swept between them, so resuming would fail again.
      if (wrong.code === 'snapshot-damaged') receiver.abandon(this.#endOf(receiver.expected.group));
      throw wrong;
    }
    this.held.push({ receiver, answer });
    this.releaseHeld();
  }

  /** Responds to the delayed frames whose receiver is ready again or has failed. */
  releaseHeld(): void {
    if (this.held.length === 0) return;
    const held = this.held;
    this.held = held.filter(({ receiver }) => !receiver.ready && receiver.failed === undefined);
    for (const each of held) {
      const { receiver, answer } = each;
      if (receiver.failed !== undefined) answer({ ok: false, error: receiver.failed });
      else if (receiver.ready) answer({ ok: true, value: emptyBytes });
    }
  }

  /** Completes a transfer. `received` gets the Raft message once the file is durable. */
  end(
    payload: Uint8Array,
    answer: RespondToCall,
    received: (group: GroupId, message: Omit<InstallSnapshot, 'from' | 'to'>) => void,
  ): void {
    const reader = new ByteReader(payload);
    const key = decodeKey(reader);
    const messageTerm = reader.number();
    const receiver = this.#receiver(key);
    if (!receiver.complete) throw unknownTransfer();
    const ended = this.#endOf(key.group);
    receiver.finish((error) => {
      ended();
      if (error !== null) return answer({ ok: false, error });
      const { group, term, index } = key;
      const { configuration } = receiver.metadata!;
      const snapshot = { term, index, configuration, data: emptyBytes };
      received(group, { type: 'snapshot', term: messageTerm, snapshot });
      answer({ ok: true, value: emptyBytes });
    });
  }

  #receiver({ group, term, index }: TransferKey): SnapshotReceiver {
    const receiver = this.#receivers.get(group);
    const { expected } = receiver ?? {};
    if (receiver === undefined || expected?.index !== index || expected.term !== term) {
      throw unknownTransfer();
    }
    return receiver;
  }
}

function unknownTransfer(): QuorateError {
  return new QuorateError('unknown-transfer', 'the snapshot transfer must restart');
}

function encodeKey({ group, term, index }: TransferKey, writer = new ByteWriter(64)): ByteWriter {
  return writer.number(group).number(term).number(index);
}

function decodeKey(reader: ByteReader): TransferKey {
  return { group: reader.number(), term: reader.number(), index: reader.number() };
}
