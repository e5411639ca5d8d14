/**
 * Manages one timer per suspect: sends notifications before it expires, and declares the suspect
 * dead unless it refutes.
 */
import type { Address } from './api.ts';
import type { Awareness } from './awareness.ts';
import type { Context } from './context.ts';
import type { MemberRecord, MemberTable } from './member-table.ts';
import { Suspicion, suspicionMinMs } from './suspicion.ts';
import { encodeSuspect } from './wire/messages.ts';

export class Suspicions {
  readonly #context: Context;
  readonly #table: MemberTable;
  readonly #awareness: Awareness;
  readonly #self: string;
  readonly #died: (record: MemberRecord) => void;
  readonly #send: (to: Address, message: Uint8Array) => void;

  constructor(parts: {
    context: Context;
    table: MemberTable;
    awareness: Awareness;
    self: string;
    /** Called when a suspect has not refuted its suspicion in time. */
    died: (record: MemberRecord) => void;
    send: (to: Address, message: Uint8Array) => void;
  }) {
    this.#context = parts.context;
    this.#table = parts.table;
    this.#awareness = parts.awareness;
    this.#self = parts.self;
    this.#died = parts.died;
    this.#send = parts.send;
  }

  start(record: MemberRecord, firstAccuser: string): void {
    const { settings, nowMs } = this.#context;
    const members = this.#table.living;
    const { suspicionMult, probeIntervalMs, suspicionMaxTimeoutMult, lifeguard } = settings;
    const minMs = suspicionMinMs(suspicionMult, members, probeIntervalMs);
    // If the cluster has too few members to confirm, expect no confirmations: waiting only adds
    // delay.
    const expected = Math.max(0, suspicionMult - 2);
    const possible = lifeguard.dogpile && members - 2 >= expected;
    record.suspicion = new Suspicion({
      startMs: nowMs,
      firstAccuser,
      confirmationsExpected: possible ? expected : 0,
      minMs,
      maxMs: possible ? suspicionMaxTimeoutMult * minMs : minMs,
    });
    this.schedule(record);
  }

  /** Call whenever a suspicion's deadline changes. */
  schedule(record: MemberRecord): void {
    record.suspicionTimer?.cancel();
    const { nowMs, settings, timers } = this.#context;
    // If we are unhealthy, the message that shortened the deadline may be the first of a backlog
    // that also holds the refutation. Allow time to receive it.
    const graceMs = settings.lifeguard.patience
      ? this.#awareness.score * settings.probeIntervalMs
      : 0;
    const atMs = Math.max(record.suspicion!.endMs, nowMs + graceMs);
    record.suspicionTimer = timers.at(atMs, () => this.#ended(record));
    if (settings.lifeguard.lastCall) {
      timers.at(atMs - settings.probeTimeoutMs, () => this.#callLast(record, atMs));
    }
  }

  /** Drops the suspicion of a member, if there is one. */
  drop(record: MemberRecord): void {
    record.suspicionTimer?.cancel();
    record.suspicionTimer = undefined;
    record.suspicion = undefined;
  }

  /** Warns a suspect that it will be declared dead at `endMs`, unless the deadline has changed. */
  #callLast(record: MemberRecord, endMs: number): void {
    if (record.suspicionTimer?.atMs !== endMs) return;
    this.#context.count('last-calls');
    const { name, incarnation } = record;
    this.#send(record.address, encodeSuspect({ incarnation, node: name, from: this.#self }));
  }

  #ended(record: MemberRecord): void {
    const { startMs, endMs, confirmations, isLonely } = record.suspicion!;
    if (this.#context.settings.lifeguard.patience && isLonely) {
      const patientEndMs = startMs + this.#awareness.scaled(endMs - startMs);
      if (patientEndMs > this.#context.nowMs) {
        this.#context.count('suspicion-prolonged');
        record.suspicionTimer = this.#context.timers.at(patientEndMs, () => this.#ended(record));
        return;
      }
    }
    const heard = `${confirmations} confirmation${confirmations === 1 ? '' : 's'}`;
    this.#context.log(
      'info',
      `'${record.name}' is declared dead: it did not refute a suspicion with ${heard}`,
    );
    this.#died(record);
  }
}
