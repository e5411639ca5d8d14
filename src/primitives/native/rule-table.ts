/** All rules by their name on the wire and in the log. A new name needs a cluster feature. */
import { QuorateError } from '../../base/errors.ts';
import { addToCounter, getCounter, setCounter } from '../counter.ts';
import { onKeyTimer } from '../key-expiry.ts';
import { deleteRange, getKey, pushItem, putKey, write } from '../keys.ts';
import { onLimitTimer, resetLimit, takeLimit } from '../limit.ts';
import { acquireLock, openSession, releaseLock } from '../lock.ts';
import {
  claimStatus,
  getItem,
  itemOutcomes,
  listItems,
  listQueues,
  queueStats,
  whenFinished,
} from '../queue/inspect.ts';
import { cancelItem, configureQueue, discardItem, retryItem } from '../queue/manage.ts';
import { RecordLayout } from '../queue/record-layout.ts';
import { readSteps, recordStep, resumeItem, sendEvent, suspendItem } from '../queue/steps.ts';
import {
  claimItems,
  completeItem,
  failItem,
  onItemTimer,
  releaseItem,
  reportProgress,
  whenReady,
} from '../queue/work.ts';
import { type TimerKind, timerKinds } from '../records/timers.ts';
import { lastOffset, onTopicTimer, publish, readTopic } from '../topic.ts';
import type { AnyRule, NativeView } from '../view.ts';
import type { WireCall } from './protocol.ts';

const rules: readonly (readonly AnyRule[])[] = [
  [getKey, putKey, pushItem, write, deleteRange],
  [getCounter, addToCounter, setCounter, takeLimit, resetLimit],
  [acquireLock, releaseLock, openSession],
  [claimItems, completeItem, failItem, releaseItem, reportProgress, whenReady],
  [configureQueue, retryItem, discardItem, cancelItem],
  [queueStats, listQueues, getItem, listItems, itemOutcomes, whenFinished, claimStatus],
  [recordStep, suspendItem, resumeItem, sendEvent, readSteps],
  [publish, lastOffset, readTopic],
];

export const rulesByName: ReadonlyMap<string, AnyRule> = new Map(
  rules.flat().map((rule) => [rule.name, rule]),
);

export const timerHandlers: Readonly<
  Record<TimerKind, (view: NativeView, subject: string) => void>
> = {
  [timerKinds.key]: onKeyTimer,
  [timerKinds.limit]: onLimitTimer,
  [timerKinds.item]: onItemTimer,
  [timerKinds.claims]: (view, queue) => RecordLayout.of(view, queue).onClaimsTimer(),
  [timerKinds.queue]: (view, queue) => RecordLayout.of(view, queue).onTimer(),
  [timerKinds.topic]: onTopicTimer,
};

/** @throws QuorateError `unknown-command`, `malformed-message` */
export function ruleFor([name, args]: WireCall, query: boolean): AnyRule {
  const rule = rulesByName.get(name);
  if (rule === undefined || (rule.query === true) !== query) {
    const text = `this member has no store operation "${name.slice(0, 64)}": upgrade the members`;
    throw new QuorateError('unknown-command', text);
  }
  if (rule.args(args)) return rule;
  throw new QuorateError(
    'malformed-message',
    `the store operation "${name}" has invalid arguments`,
  );
}
