/** The event list. Selecting an event seeks to it. */
import { useEffect, useRef } from 'preact/hooks';
import type { StoryLine } from '../../../src/recording/playback.ts';
import { Section } from '../../parts/basics.tsx';
import { count, goTo, isPlaying, pause, story } from '../state/player.ts';
import { words } from '../words/words.ts';
import { secondsText } from './transport.tsx';

/** How many lines are shown before and after the current one. */
const aroundMax = 100;

export function Story() {
  const text = words.value;
  const all = story.value;
  const list = useRef<HTMLOListElement>(null);
  const latest = all.findLastIndex(({ event }) => event <= count.value);
  useEffect(() => {
    const box = list.current;
    const line = box?.querySelector<HTMLElement>('[aria-current]');
    // Scroll manually, because `scrollIntoView` would also scroll the page.
    if (box && line) box.scrollTop = line.offsetTop - box.clientHeight / 2;
  }, [latest]);
  const from = Math.max(0, latest - aroundMax);
  return (
    <Section title={text.story}>
      {all.length === 0 && <p class="soft">{text.noStory}</p>}
      <p class="unseen" aria-live="polite">
        {isPlaying.value && latest >= 0 && `${all[latest]!.member ?? ''} ${sentence(all[latest]!)}`}
      </p>
      <ol class="story" ref={list}>
        {all.slice(from, latest + aroundMax).map((line, at) => (
          <li key={line.event}>
            <button
              type="button"
              class={`${line.kind} ${line.event > count.value ? 'coming' : ''}`}
              aria-current={from + at === latest ? 'step' : undefined}
              onClick={() => {
                pause();
                goTo(line.event);
              }}
            >
              <time>{secondsText(line.atMs)}</time>
              <span class="who">{line.member ?? ''}</span>
              <span class="what">{sentence(line)}</span>
            </button>
          </li>
        ))}
      </ol>
    </Section>
  );
}

/** An event's text without the member's name. Common events are translated. */
function sentence({ kind, member, text }: StoryLine): string {
  const { becomesLeader, eventText } = words.value;
  const term = kind === 'leader' ? / in term (\d+)$/.exec(text)?.[1] : undefined;
  if (term !== undefined) return becomesLeader(term);
  return eventText(
    member !== undefined && text.startsWith(`${member} `) ? text.slice(member.length + 1) : text,
  );
}
