/**
 * All store operations ("rules") by their name on the wire and in the log. A new name needs a
 * cluster feature.
 */

import { hasBehaviour } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import { allFeatures, type Features } from '../../base/features.ts';
import { sortableLength } from '../byte-string.ts';
import { dropCacheKeys, getCacheKey, setCacheKey } from '../cache-keys.ts';
import { readCache, writeCache } from '../cache-rules.ts';
import { addToCounter, freeCounters, getCounter, setCounter } from '../counter.ts';
import { countHits } from '../hit-count.ts';
import { onKeyRevisionTimer, onKeyTimer, onLongKeyTimer } from '../key-expiry.ts';
import { deleteRange, getKey, inspectKey, putKey, write } from '../keys.ts';
import { onLimitTimer, resetLimit, takeLimit, takeQuota } from '../limit.ts';
import { acquireLock, openSession, releaseLock, tryLocks } from '../lock.ts';
import { appendOutput, openOutput, readOutput } from '../output/rules.ts';
import { onShelfTimer } from '../output/shelves.ts';
import { awaitItems, stopAwaiting } from '../queue/awaiting.ts';
import { onNoticesTimer, subscribeHook, trimNotices } from '../queue/hooks.ts';
import {
  claimStatus,
  getItem,
  itemOutcomes,
  listItems,
  listQueues,
  queueStats,
  whenFinished,
} from '../queue/inspect.ts';
import { reportLostClaim } from '../queue/lost-claims.ts';
import { cancelItem, configureQueue, discardItem, purgeItems, retryItem } from '../queue/manage.ts';
import { deferRun, whenLaneReady } from '../queue/newer-code.ts';
import { pushItem } from '../queue/push-item.ts';
import {
  whenBatchReady,
  whenReady,
  whenRegularReady,
  whenStartable,
} from '../queue/ready-polls.ts';
import { RecordLayout } from '../queue/record-layout.ts';
import { rescheduleItem } from '../queue/reschedule.ts';
import { parseScan, type ScanPosition } from '../queue/running-scan.ts';
import {
  getTenant,
  listTenants,
  onAdoptionTimer,
  onTenantScanTimer,
  onTenantTimer,
  pauseTenant,
  purgeTenant,
  resumeTenant,
  setTenant,
} from '../queue/tenant-rules.ts';
import { onTicketTimer } from '../queue/tickets.ts';
import { onStoppingTimer, reportStopping, whenStopped } from '../queue/wind-down.ts';
import {
  claimItems,
  completeItem,
  extendClaim,
  failItem,
  onItemTimer,
  onLostScanTimer,
  releaseItem,
  reportProgress,
} from '../queue/work.ts';
import { type TimerKind, timerKinds } from '../records/timers.ts';
import { followTopic, lastOffset, onTopicTimer, publish, readTopic } from '../topic.ts';
import type { AnyRule, NativeView } from '../view.ts';
import { decideRace, markReruns, recordMapList, recordPatch } from '../workflow/branch-rules.ts';
import { cancelOrphan, onParentsTimer } from '../workflow/child-links.ts';
import { readJournal } from '../workflow/journal-reads.ts';
import { completeRun, continueRun } from '../workflow/run-endings.ts';
import { noteSteps } from '../workflow/running-steps.ts';
import { sendOrStart } from '../workflow/send-or-start.ts';
import {
  readSteps,
  recordResult,
  recordStep,
  resumeItem,
  sendEvent,
  suspendItem,
  whenStepEnds,
} from '../workflow/steps.ts';
import {
  checkWorkflows,
  failStep,
  invokeChild,
  postponeStep,
  startStep,
  stopStep,
} from '../workflow/workflow-steps.ts';
import type { WireCall } from './protocol.ts';

const rules: readonly (readonly AnyRule[])[] = [
  [getKey, inspectKey, putKey, pushItem, write, deleteRange],
  [getCounter, addToCounter, setCounter, takeLimit, takeQuota, resetLimit, countHits],
  [freeCounters, getCacheKey, setCacheKey, dropCacheKeys, readCache, writeCache],
  [acquireLock, tryLocks, releaseLock, openSession],
  [claimItems, completeItem, failItem, releaseItem, reportProgress, extendClaim, whenReady],
  [configureQueue, retryItem, discardItem, cancelItem, rescheduleItem],
  [
    purgeItems,
    subscribeHook,
    trimNotices,
    awaitItems,
    stopAwaiting,
    whenRegularReady,
    whenStartable,
    whenBatchReady,
  ],
  [queueStats, listQueues, getItem, listItems, itemOutcomes, whenFinished, claimStatus],
  [getTenant, listTenants, setTenant, pauseTenant, resumeTenant, purgeTenant],
  [recordStep, suspendItem, resumeItem, sendEvent, readSteps],
  [checkWorkflows, startStep, recordResult, failStep, stopStep, invokeChild, whenStepEnds],
  [decideRace, recordPatch, markReruns, postponeStep, readJournal, completeRun, continueRun],
  [reportStopping, whenStopped, deferRun, whenLaneReady, reportLostClaim],
  [appendOutput, openOutput, readOutput],
  [sendOrStart, recordMapList, noteSteps],
  [publish, lastOffset, readTopic, followTopic],
];

export const rulesByName: ReadonlyMap<string, AnyRule> = new Map(
  rules.flat().map((rule) => [rule.name, rule]),
);

const respondingRules: ReadonlySet<string> = new Set(
  rules.flat().flatMap((rule) => (rule.respond ? rule.name : [])),
);

/** Whether the response to any of the calls is more than its result. */
export function needsResponder(calls: readonly WireCall[]): boolean {
  return calls.some((call) => respondingRules.has(call[0]));
}

function scanHandler(resume: (layout: RecordLayout, from: ScanPosition) => void) {
  return (view: NativeView, subject: string): void => {
    const { queue, from } = parseScan(subject);
    resume(RecordLayout.of(view, queue), from);
  };
}

export const timerHandlers: Readonly<
  Record<TimerKind, (view: NativeView, subject: string) => void>
> = {
  [timerKinds.key]: onKeyTimer,
  [timerKinds.longKey]: onLongKeyTimer,
  [timerKinds.keyRevision]: onKeyRevisionTimer,
  [timerKinds.limit]: onLimitTimer,
  [timerKinds.item]: onItemTimer,
  [timerKinds.dueItem]: (view, subject) => onItemTimer(view, subject.slice(sortableLength)),
  [timerKinds.orphan]: (view, subject) =>
    cancelOrphan(RecordLayout.of(view, subject.split('/', 1)[0]!), subject),
  [timerKinds.parents]: (view, subject) =>
    onParentsTimer(RecordLayout.of(view, subject.split('/', 1)[0]!), subject),
  [timerKinds.stopping]: (view, subject) =>
    onStoppingTimer(RecordLayout.of(view, subject.split('/', 1)[0]!), subject),
  [timerKinds.claims]: (view, queue) => RecordLayout.of(view, queue).onClaimsTimer(),
  [timerKinds.timeoutScan]: scanHandler((layout, from) => layout.onClaimsTimer(from)),
  [timerKinds.lostScan]: scanHandler(onLostScanTimer),
  [timerKinds.groupScan]: scanHandler((layout, from) => layout.onGroupScanTimer(from)),
  [timerKinds.queue]: (view, queue) => RecordLayout.of(view, queue).onTimer(),
  [timerKinds.topic]: onTopicTimer,
  [timerKinds.ticket]: onTicketTimer,
  [timerKinds.notices]: onNoticesTimer,
  [timerKinds.output]: onShelfTimer,
  [timerKinds.tenant]: scanHandler(onTenantTimer),
  [timerKinds.tenantScan]: scanHandler(onTenantScanTimer),
  [timerKinds.adoption]: scanHandler(onAdoptionTimer),
};

/**
 * A call that needs an inactive feature fails exactly as it does on a member that lacks the feature.
 * @throws QuorateError `unknown-command`, `malformed-message`
 */
export function ruleFor(call: WireCall, query: boolean, features: Features = allFeatures): AnyRule {
  const { 0: name, 1: args } = call;
  const rule = rulesByName.get(name);
  const isActive =
    rule !== undefined && (rule.since === 'always' || hasBehaviour(features, rule.since));
  if (!isActive || (rule.query === true) !== query) {
    const text = `this member has no store operation "${name.slice(0, 64)}": upgrade the members`;
    throw new QuorateError('unknown-command', text);
  }
  if (rule.args(args)) {
    const needed = rule.needs?.(args);
    if (needed === undefined || hasBehaviour(features, needed)) return rule;
  }
  throw new QuorateError(
    'malformed-message',
    `the store operation "${name}" has invalid arguments`,
  );
}
