/**
 * The replicas that wait for the coordinator to tell them whether to join, or whether they are
 * ready.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Application } from '../messages.ts';
import type { MemberView } from './plan.ts';

/** How often a client replica announces itself to the coordinator again. */
export const applyEveryMs = 500;
const forgetAfterMs = 6 * applyEveryMs;
const applicantsMax = 10_000;

export interface Applicant {
  /**
   * When the replica first contacted the coordinator. Its readiness is judged only by member
   * reports requested since then, because a member may have failed after an older report.
   */
  readonly sinceMs: number;
  seenMs: number;
  application: Application | undefined;
  /** The member name reserved for the replica, once it is allowed to join. */
  admittedAs: string | undefined;
}

export class Applicants {
  /** In the order in which they were last seen. */
  readonly #all = new Map<string, Applicant>();

  /** @throws QuorateError `over-quota` */
  see(id: string, nowMs: number): Applicant {
    const known = this.#all.get(id);
    if (known === undefined && this.#all.size >= applicantsMax)
      throw new QuorateError('over-quota', `a cluster serves at most ${applicantsMax} replicas`);
    const applicant = known ?? {
      sinceMs: nowMs,
      seenMs: nowMs,
      application: undefined,
      admittedAs: undefined,
    };
    applicant.seenMs = nowMs;
    this.#all.delete(id);
    this.#all.set(id, applicant);
    return applicant;
  }

  withdraw(id: string): void {
    this.#all.delete(id);
  }

  /**
   * Forgets applicants that have gone quiet. One that has joined counts as a member from now on.
   */
  expire(nowMs: number, memberNames: readonly string[]): void {
    for (const [id, applicant] of this.#all) {
      const { seenMs, admittedAs } = applicant;
      if (admittedAs !== undefined && memberNames.includes(admittedAs))
        applicant.application = undefined;
      if (nowMs - seenMs > forgetAfterMs) this.#all.delete(id);
    }
  }

  /** The admitted replicas, as the members that they are about to become. */
  admitted(): (MemberView & { readonly name: string })[] {
    return [...this.#all.values()].flatMap(({ application, admittedAs: name }, at) => {
      if (application === undefined || name === undefined) return [];
      const { zone, host } = application;
      return { id: 2 ** 50 + at, name, zone, host, state: 'starting', isVoter: false } as const;
    });
  }

  /** Whether a replica has recently said that it is joining under this name. */
  isJoining(name: string): boolean {
    return this.#count(({ admittedAs }) => admittedAs === name) > 0;
  }

  /** The applications of the replicas that stay clients. */
  get clients(): Application[] {
    // Every client's verdict reads this, and `flatMap` is five times slower.
    const clients: Application[] = [];
    for (const { application, admittedAs } of this.#all.values())
      if (application !== undefined && admittedAs === undefined) clients.push(application);
    return clients;
  }

  /** Whether any applicant would join if it were asked to. */
  get hasCandidate(): boolean {
    return this.#count(({ application }) => !!application && application.joins !== 'never') > 0;
  }

  /** The application of each applicant that may become a member. */
  get candidates(): Application[] {
    return [...this.#all.values()].flatMap(({ application }) =>
      application === undefined || application.joins === 'never' ? [] : [application],
    );
  }

  get keyIds(): Application['keyIds'][] {
    return this.candidates.map(({ keyIds }) => keyIds);
  }

  #count(matches: (applicant: Applicant) => boolean): number {
    let count = 0;
    for (const applicant of this.#all.values()) if (matches(applicant)) count++;
    return count;
  }
}
