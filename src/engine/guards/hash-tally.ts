/** The leader's side of a group's hash checks: it collects the reports, and gives each its verdict. */
import type { MemberId } from '../../raft/entry.ts';
import type { StateHashes } from './hash-report.ts';
import { agreedHash } from './hash-vote.ts';

export type HashVerdict = 'agreed' | 'diverged' | 'undecided';
type Respond = (verdict: HashVerdict) => void;

/** The number of checks retained. Older ones are dropped undecided. */
export const checksMax = 4;

interface Check {
  /** Replicas that differ only in unwritten fields count with the hash of the first of them. */
  readonly hashes: Map<MemberId, number>;
  readonly reports: Map<MemberId, StateHashes>;
  readonly waiting: Map<MemberId, Respond>;
  agreed: number | undefined;
}

export class HashTally {
  readonly #checks = new Map<number, Check>();
  readonly #voters: () => readonly MemberId[];
  readonly #abstains: (member: MemberId) => boolean;

  constructor(voters: () => readonly MemberId[], abstains: (member: MemberId) => boolean) {
    this.#voters = voters;
    this.#abstains = abstains;
  }

  has(index: number): boolean {
    return this.#checks.has(index);
  }

  /** Forgets a decided check if all that reported are gone. */
  forgetIfDeserted(index: number, isPresent: (member: MemberId) => boolean): void {
    const check = this.#checks.get(index);
    if (check?.agreed === undefined) return;
    if (![...check.reports.keys()].some(isPresent)) this.#checks.delete(index);
  }

  take(index: number, report: StateHashes & { from: MemberId }, respond: Respond): void {
    const checks = this.#checks;
    const check = checks.getOrInsertComputed(index, () => ({
      hashes: new Map(),
      reports: new Map(),
      waiting: new Map(),
      agreed: undefined,
    }));
    check.hashes.set(report.from, countedHash(check, report));
    check.reports.set(report.from, report);
    check.waiting.set(report.from, respond);
    if (checks.size > checksMax) {
      const oldest = Math.min(...checks.keys());
      const { waiting } = checks.get(oldest)!;
      checks.delete(oldest);
      for (const each of waiting.values()) each('undecided');
    }
    this.decide();
  }

  /** Also call it periodically, because an abstention can decide a check too. */
  decide(): void {
    for (const check of this.#checks.values()) {
      const { hashes, waiting } = check;
      if (waiting.size === 0) continue;
      check.agreed ??= agreedHash(hashes, this.#voters(), this.#abstains);
      if (check.agreed === undefined) continue;
      for (const [member, respond] of waiting)
        respond(hashes.get(member) === check.agreed ? 'agreed' : 'diverged');
      waiting.clear();
    }
  }
}

function countedHash({ hashes, reports }: Check, { hash, writtenHash }: StateHashes): number {
  const earlier = [...reports];
  const twin =
    earlier.find(([, each]) => each.hash === hash) ??
    earlier.find(([, each]) => writtenHash !== undefined && each.writtenHash === writtenHash);
  return twin === undefined ? hash : hashes.get(twin[0])!;
}
