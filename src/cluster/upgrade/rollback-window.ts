/**
 * The coordinator's side of the rollback windows: records their starts, and ends them. window-plan.ts
 * decides. Every release has its own window, so a deploy of the next one leaves an open window as it is.
 */

import { QuorateError } from '../../base/errors.ts';
import {
  latestRelease,
  type Release,
  releaseNumber,
  releases,
  windowedReleases,
} from '../../base/features.ts';
import { olderReplicaError } from '../../member/cluster/finalize-release.ts';
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { Application } from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import type { RoleView } from '../roles/role-plan.ts';
import { marksInRecord, marksInTags, type WantedMarks, type WindowMarks } from './window-marks.ts';
import { type WindowState, windowState } from './window-plan.ts';

export interface WindowHost {
  readonly member: MemberControl;
  readonly settings: ClusterSettings;
  readonly keeper: RecordKeeper | undefined;
  /** The replicas that would join if they were asked to. */
  candidates(): readonly Application[];
}

const retryMs = 1_000;

export class RollbackWindow {
  readonly #host: WindowHost;
  readonly #marks: WindowMarks;
  /** The releases whose window was logged as open. */
  readonly #logged = new Set<Release>();
  /** When the next write may start; never while one is in progress. */
  #writesAtMs = 0;

  constructor(host: WindowHost) {
    const { member, keeper } = host;
    this.#host = host;
    this.#marks = keeper === undefined ? marksInTags(member) : marksInRecord(member, keeper);
  }

  step(view: RoleView): void {
    // One reading of the clock: windows that open together must end together, or the older level would be active alone.
    const nowMs = this.#host.member.wallMs();
    const windows = windowedReleases.map((release) => ({
      release,
      state: this.#state(release, view, nowMs),
    }));
    void this.#write(windows.flatMap(({ release, state }) => marksFor(release, state)));
    const ending = windows.findLast(({ state }) => state.name === 'ending');
    if (ending !== undefined) this.#activate(ending.release, view);
    for (const { release, state } of windows) this.#log(release, state);
  }

  /**
   * Ends every window on an operator's request.
   * @throws QuorateError `version-mismatch`, or `no-leader` while a recovery would reopen the window
   */
  finalize(view: RoleView): void {
    const { name } = this.#state(latestRelease, view);
    if (name === 'mixed') throw olderReplicaError();
    if (name !== 'ended') return this.#activate(latestRelease, view);
    const isMarkedOpen = windowedReleases.some(
      (each) => this.#marks.read(each)?.sinceMs !== undefined,
    );
    if (this.#host.keeper !== undefined && isMarkedOpen) {
      const text = 'the rollback window has ended, but that is not recorded yet: check the bucket';
      throw new QuorateError('no-leader', text);
    }
  }

  /** Whether a level is about to be activated. Replicas wait for that, as they may use its options. */
  isEnding(view: RoleView): boolean {
    return windowedReleases.some((release) => this.#state(release, view).name === 'ending');
  }

  /**
   * Why a replica must not become ready: a platform would replace every member by such replicas. One
   * that is ready already goes on as a client.
   */
  objection(application: Application, view: () => RoleView): string | undefined {
    if (application.joins !== 'if-needed') return undefined;
    const needed = lackedBy(application).findLast((release) => {
      const { name } = this.#state(release, view());
      return name === 'ending' || name === 'ended';
    });
    if (needed === undefined) return undefined;
    const level = releaseNumber(needed);
    return `the store uses the formats of Quorate ${level}, so an older replica can never hold its data: deploy ${level} or newer, or set \`cluster.role\` to 'client'`;
  }

  /** The deadline is that of the oldest window, which ends first. */
  status(view: RoleView): Pick<ManagedStatus, 'release' | 'rollback'> {
    const { member } = this.#host;
    const release = releaseNumber(releases.findLast((each) => member.knows(each)));
    const next = windowedReleases.find((each) => !member.knows(each));
    if (next === undefined) return { release };
    const state = this.#state(next, view);
    return { release, rollback: state.name === 'open' ? { untilMs: state.untilMs } : {} };
  }

  #state(release: Release, { members }: RoleView, nowMs = this.#host.member.wallMs()): WindowState {
    const { member, settings } = this.#host;
    if (member.knows(release)) return { name: 'ended' };
    const reports = members.flatMap(({ state, report }) => (state !== 'silent' && report) || []);
    // One that lacks an active level cannot join, so it is no rollback.
    const candidates = this.#host
      .candidates()
      .filter((candidate) => !lackedBy(candidate).some((each) => member.knows(each)));
    const membersSupport = member.allSupport(release);
    return windowState({
      hasNewData: membersSupport !== false && member.hasDataOf(release),
      membersSupport,
      hasOlderCandidate: candidates.some((candidate) => lackedBy(candidate).includes(release)),
      mark: this.#marks.read(release),
      windowsMs: [settings, ...reports, ...candidates].flatMap(
        (each) => each.rollbackWindowMs ?? [],
      ),
      clocksMs: [nowMs, ...reports.flatMap(({ wallMs }) => wallMs ?? [])],
    });
  }

  #activate(release: Release, { candidateKeyIds }: RoleView): void {
    // Until every client has announced itself to this coordinator, an older one may be among them.
    if (candidateKeyIds !== undefined) this.#host.member.activate(release);
  }

  async #write(wanted: WantedMarks): Promise<void> {
    const { member } = this.#host;
    const writing = member.nowMs() >= this.#writesAtMs ? this.#marks.write(wanted) : undefined;
    if (writing === undefined) return;
    this.#writesAtMs = Number.POSITIVE_INFINITY;
    try {
      await writing;
      this.#writesAtMs = 0;
    } catch (err) {
      this.#writesAtMs = member.nowMs() + retryMs;
      member.logger.debug({ err }, 'could not record the rollback window; retrying');
    }
  }

  #log(release: Release, state: WindowState): void {
    const { logger } = this.#host.member;
    const level = releaseNumber(release);
    if (state.name === 'mixed') this.#logged.delete(release);
    else if (state.name === 'ended' && this.#logged.delete(release))
      logger.info({}, `the rollback window has ended, and the store uses the formats of ${level}`);
    if (state.name !== 'open' || this.#logged.has(release)) return;
    // Before it is recorded, the window may turn out to have ended with the restored data.
    if (this.#marks.read(release) === undefined) return;
    this.#logged.add(release);
    const until = new Date(state.untilMs).toISOString();
    logger.info({ until }, `the upgrade to ${level} can be rolled back until ${until}`);
  }
}

function marksFor(release: Release, state: WindowState): WantedMarks {
  if (state.name === 'mixed') return [{ release, mark: undefined }];
  if (state.name === 'open') return [{ release, mark: { sinceMs: state.sinceMs } }];
  return state.name === 'ended' ? [{ release, mark: {} }] : [];
}

function lackedBy({ releases }: Application): Release[] {
  return windowedReleases.filter((release) => !releases.includes(release));
}
