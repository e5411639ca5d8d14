/**
 * Tracks which members store a group without serving it, because their replica is passive or
 * quarantined. They get no say in its hash checks, and should not lead it. Each member repeats its
 * list while that is not empty, so a list that has ended or is from an earlier process expires.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { MemberId } from '../../raft/entry.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupId } from '../ids.ts';

const repeatMs = 500;
const expiryMs = 4 * repeatMs;

export class Abstentions {
  readonly #context: Context;
  readonly #own = new Set<GroupId>();
  readonly #others = new Map<MemberId, { groups: ReadonlySet<GroupId>; atMs: number }>();
  #sendsAtMs = Number.POSITIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  has(member: MemberId, group: GroupId): boolean {
    if (member === this.#context.self) return this.#own.has(group);
    return this.#others.get(member)?.groups.has(group) === true;
  }

  /** Call it when a replica starts, is quarantined or is removed. */
  update({ id, isPassive, diverged, isRemoved }: Replica): void {
    const abstains = !isRemoved && (isPassive || diverged !== undefined);
    if (abstains === this.#own.has(id)) return;
    if (abstains) this.#own.add(id);
    else this.#own.delete(id);
    this.#sendsAtMs = 0;
  }

  /** @throws QuorateError `malformed-message` */
  received(from: MemberId, payload: Uint8Array): void {
    const reader = new ByteReader(payload);
    const groups = new Set(reader.list(1, () => reader.number()));
    reader.end();
    this.#others.set(from, { groups, atMs: this.#context.nowMs });
  }

  tick(): void {
    const { nowMs, peers } = this.#context;
    for (const [member, { atMs }] of this.#others)
      if (nowMs - atMs > expiryMs) this.#others.delete(member);
    if (nowMs < this.#sendsAtMs) return;
    this.#sendsAtMs = this.#own.size > 0 ? nowMs + repeatMs : Number.POSITIVE_INFINITY;
    const writer = new ByteWriter(64).number(this.#own.size);
    for (const group of this.#own) writer.number(group);
    const payload = writer.finish();
    // A failed call needs no handling: the list is repeated, or expires.
    for (const peer of peers.connected())
      this.#context.call(peer, callKinds.abstain, payload, () => {});
  }
}
