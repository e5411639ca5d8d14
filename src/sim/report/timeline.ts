/** Renders a run as text: leader changes, crashes, network faults and violations. */
import type { RunResult } from '../run/run.ts';
import type { StoryEvent } from '../run/story.ts';

/** How many of the last events are printed. The HTML page has the rest. */
const linesMax = 60;

/** The timeline of a failed run. */
export function timeline({ story, memberStates, findings }: RunResult): string {
  const events = story.slice(-linesMax);
  const omitted = story.length - events.length;
  const lines = [
    ...(omitted > 0 ? [`  (${omitted} earlier events)`] : []),
    ...events.map((event) => `  ${lineOf(event)}`),
    ...(memberStates.length > 0
      ? ['', 'Final state:', ...memberStates.map((line) => `  ${line}`)]
      : []),
  ];
  const others = findings.slice(1).map(({ rule, message }) => `  ${rule}: ${message}`);
  if (others.length > 0) lines.push('', 'Also found:', ...others);
  return lines.join('\n');
}

/** One event in one line. */
export function lineOf({ atMs, who, kind, text }: StoryEvent): string {
  const time = `${(atMs / 1000).toFixed(3)} s`.padStart(10);
  return `${time}  ${(who ?? '').padEnd(3)} ${marks[kind]} ${text}`;
}

const marks: Readonly<Record<StoryEvent['kind'], string>> = {
  fault: '!',
  heal: '+',
  start: '+',
  end: '-',
  leader: '*',
  membership: '#',
  phase: '=',
  violation: '✗',
};
