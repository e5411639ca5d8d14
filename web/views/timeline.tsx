/** Recent member events, newest first. */
import type { TimelineEvent } from '../../src/console/protocol.ts';
import { members, reports } from '../state/live.ts';
import { numberText, timeText, words } from '../words/words.ts';

const shownMax = 20;

export function Timeline() {
  const text = words.value;
  const events = [...reports.value.values()]
    .flatMap(({ number, events: own }) => own.map((event) => ({ number, event })))
    .sort((a, b) => a.event.atMs - b.event.atMs)
    .filter(isFirstReport())
    .reverse()
    .slice(0, shownMax);
  if (events.length === 0) return <p class="empty">{text.noEvents}</p>;
  return (
    <ol class="timeline">
      {events.map(({ number, event }) => (
        <li key={`${number} ${event.atMs} ${event.text}`} class={event.kind}>
          <time dateTime={new Date(event.atMs).toISOString()}>{timeText(event.atMs)}</time>
          <span class="soft">{members.value.find((each) => each.number === number)?.name}</span>
          <EventText event={event} />
        </li>
      ))}
    </ol>
  );
}

/** A filter that drops duplicates: every member reports each leader or membership change. */
function isFirstReport(): (entry: { readonly event: TimelineEvent }) => boolean {
  const latest = new Map<string, string>();
  return ({ event: { kind, text, facts } }) => {
    if (kind !== 'leader' && kind !== 'members') return true;
    // A member can join again after its removal, so only its latest event counts.
    const subject = kind === 'members' ? `member ${facts.name}` : `${text} ${facts.term}`;
    const isNew = latest.get(subject) !== text;
    latest.set(subject, text);
    return isNew;
  };
}

function EventText({
  event: { kind, text: what, facts, times },
}: {
  readonly event: TimelineEvent;
}) {
  const text = words.value;
  if (kind === 'members') {
    const name = String(facts.name);
    return <span>{what === 'joined' ? text.joined(name) : text.left(name)}</span>;
  }
  if (kind === 'leader') {
    const name =
      String(facts.leaderName ?? '') ||
      (members.value.find(({ id }) => id === facts.leader)?.name ?? text.formerMember);
    const isLost = what === 'lost';
    return <span>{isLost ? text.lostLeader : text.becameLeader(name, String(facts.term))}</span>;
  }
  const seconds = (ms: unknown): string => numberText(Number(ms) / 1000);
  // The most frequent warnings are localized. The second wording comes from members of release 0.2.
  if (what === 'slow request' || what === 'a request was slow') {
    return <span class="trouble">{text.wasSlow(times, seconds(facts.tookMs))}</span>;
  }
  if (
    what === 'this member is stalled; transferring leadership' ||
    what === 'stalled: leadership is given away'
  ) {
    const longestMs = Math.max(Number(facts.lateMs ?? 0), Number(facts.diskStalledMs ?? 0));
    return <span class="trouble">{text.stalled(seconds(longestMs))}</span>;
  }
  const details = Object.entries(facts).map(([name, value]) => `${name}: ${value}`);
  return (
    <span>
      <span class="trouble">{what}</span>
      {times > 1 && ` × ${numberText(times)}`}
      {details.length > 0 && <span class="soft small line">{details.join(' · ')}</span>}
    </span>
  );
}
