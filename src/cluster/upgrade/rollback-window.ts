/** The coordinator's side of the rollback window: records its start, and ends it. window-plan.ts decides. */

import { QuorateError } from '../../base/errors.ts';
import { latestRelease, releaseNumber, releases } from '../../base/features.ts';
import { olderReplicaError } from '../../member/cluster/finalize-release.ts';
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { Application } from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import type { RoleView } from '../roles/role-plan.ts';
import { marksInRecord, marksInTags, type WindowMarks } from './window-marks.ts';
import { type WindowFacts, type WindowState, windowState } from './window-plan.ts';

export interface WindowHost {
  readonly member: MemberControl;
  readonly settings: ClusterSettings;
  readonly keeper: RecordKeeper | undefined;
  /** The replicas that would join if they were asked to. */
  candidates(): readonly Application[];
}

const retryMs = 1_000;
const newest = releaseNumber(latestRelease);

export class RollbackWindow {
  readonly #host: WindowHost;
  readonly #marks: WindowMarks;
  #logged: WindowState['name'] | undefined;
  /** When the next write may start; never while one is in progress. */
  #writesAtMs = 0;

  constructor(host: WindowHost) {
    const { member, keeper } = host;
    this.#host = host;
    this.#marks = keeper === undefined ? marksInTags(member) : marksInRecord(member, keeper);
  }

  step(view: RoleView): void {
    const state = this.#state(view);
    if (state.name === 'mixed') void this.#write(undefined);
    else if (state.name === 'open') void this.#write({ sinceMs: state.sinceMs });
    else if (state.name === 'ending') this.#activate(view);
    else if (state.name === 'ended') void this.#write({});
    this.#log(state);
  }

  /**
   * Ends the window on an operator's request.
   * @throws QuorateError `version-mismatch`, or `no-leader` while a recovery would reopen the window
   */
  finalize(view: RoleView): void {
    const { name } = this.#state(view);
    if (name === 'mixed') throw olderReplicaError();
    if (name !== 'ended') return this.#activate(view);
    if (this.#host.keeper !== undefined && this.#marks.read()?.sinceMs !== undefined) {
      const text = 'the rollback window has ended, but that is not recorded yet: check the bucket';
      throw new QuorateError('no-leader', text);
    }
  }

  /** Whether the level is about to be activated. Replicas wait for that, as they may use its options. */
  isEnding(view: RoleView): boolean {
    return this.#state(view).name === 'ending';
  }

  /**
   * Why a replica must not become ready: a platform would replace every member by such replicas. One
   * that is ready already goes on as a client.
   */
  objection(application: Application, view: () => RoleView): string | undefined {
    if (application.joins !== 'if-needed' || !isOlder(application)) return undefined;
    const { name } = this.#state(view());
    if (name !== 'ending' && name !== 'ended') return undefined;
    return `the store uses the formats of Quorate ${newest}, so an older replica can never hold its data: deploy ${newest} or newer, or set \`cluster.role\` to 'client'`;
  }

  status(view: RoleView): Pick<ManagedStatus, 'release' | 'rollback'> {
    const state = this.#state(view);
    const release = this.#level;
    if (state.name === 'ended') return { release };
    return { release, rollback: state.name === 'open' ? { untilMs: state.untilMs } : {} };
  }

  get #level(): string {
    return releaseNumber(releases.findLast((each) => this.#host.member.knows(each)));
  }

  #state({ members }: RoleView): WindowState {
    const { member, settings } = this.#host;
    if (member.knows(latestRelease)) return { name: 'ended' };
    const reports = members.flatMap(({ state, report }) => (state !== 'silent' && report) || []);
    const candidates = this.#host.candidates();
    const membersSupport = member.allSupport(latestRelease);
    return windowState({
      hasNewData: membersSupport !== false && member.hasDataOf(latestRelease),
      membersSupport,
      hasOlderCandidate: candidates.some(isOlder),
      mark: this.#marks.read(),
      windowsMs: [settings, ...reports, ...candidates].flatMap(
        (each) => each.rollbackWindowMs ?? [],
      ),
      clocksMs: [member.wallMs(), ...reports.flatMap(({ wallMs }) => wallMs ?? [])],
    });
  }

  #activate({ candidateKeyIds }: RoleView): void {
    // Until every client has announced itself to this coordinator, an older one may be among them.
    if (candidateKeyIds !== undefined) this.#host.member.activate(latestRelease);
  }

  async #write(mark: WindowFacts['mark']): Promise<void> {
    const { member } = this.#host;
    const writing = member.nowMs() >= this.#writesAtMs ? this.#marks.write(mark) : undefined;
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

  #log(state: WindowState): void {
    const { logger } = this.#host.member;
    // Before it is recorded, the window may turn out to have ended with the restored data.
    if (state.name === 'open' && this.#logged !== 'open' && this.#marks.read() !== undefined) {
      const until = new Date(state.untilMs).toISOString();
      logger.info({ until }, `the upgrade to ${newest} can be rolled back until ${until}`);
    } else if (state.name === 'ended' && this.#logged === 'open')
      logger.info({}, `the rollback window has ended, and the store uses the formats of ${newest}`);
    else if (state.name !== 'mixed') return;
    this.#logged = state.name;
  }
}

function isOlder({ releases = [] }: Application): boolean {
  return !releases.includes(latestRelease);
}
