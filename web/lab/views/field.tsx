/** A large gossip cluster as dots, with lines that show how a value spreads. */
import { useRef } from 'preact/hooks';
import type { MemberMoment } from '../../../src/recording/moment.ts';
import { narrowField, type Point, scatterPositions, wideField } from '../geometry.ts';
import { moment } from '../state/player.ts';
import { isNarrow } from '../state/screen.ts';
import { isSelected, select } from '../state/selected.ts';
import { words } from '../words/words.ts';
import { Messages } from './messages.tsx';
import { shownMembers } from './picture.tsx';
import { onPress } from './press.ts';

export function Field() {
  const text = words.value;
  const now = moment.value;
  const frame = isNarrow.value ? narrowField : wideField;
  const members = shownMembers(now);
  const names = members.map(({ name }) => name);
  const positions = scatterPositions(names, frame, now.sides.length > 1);
  const value = latestValue(members);
  const informed = members.filter((member) => knows(member, value));
  const box = useRef<SVGSVGElement>(null);
  /** The diagram is a single tab stop. Arrow keys move the focus between members. */
  const move = (event: KeyboardEvent, from: number): void => {
    const by = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
    if (by === undefined) return;
    event.preventDefault();
    const all = box.current?.querySelectorAll<SVGElement>('.dot') ?? [];
    all[(from + by + all.length) % all.length]?.focus();
  };
  return (
    <figure class="picture field">
      {/* biome-ignore lint/a11y/useSemanticElements: SVG cannot contain a fieldset. */}
      <svg
        ref={box}
        viewBox={`0 0 ${frame.width} ${frame.height}`}
        role="group"
        aria-label={text.cluster}
      >
        {/* biome-ignore lint/a11y/noAriaHiddenOnFocusable: nothing in it can be focused. */}
        <g class="told" aria-hidden="true">
          {informed.map((member) => (
            <GossipEdge key={member.name} member={member} value={value} positions={positions} />
          ))}
        </g>
        <Messages positions={positions} radius={0} />
        {members.map((member, at) => (
          <Dot
            key={member.name}
            member={member}
            at={positions.get(member.name)!}
            radius={frame.radius}
            value={value}
            isTabStop={at === 0}
            move={(event) => move(event, at)}
          />
        ))}
      </svg>
      <figcaption class="legend">
        <output>
          {value === undefined
            ? text.noBroadcast
            : text.receivedCount(informed.length, members.length, value)}
        </output>
      </figcaption>
    </figure>
  );
}

function GossipEdge({
  member,
  value,
  positions,
}: {
  readonly member: MemberMoment;
  readonly value: string | undefined;
  readonly positions: ReadonlyMap<string, Point>;
}) {
  const sender = positions.get(member.heard.get(value ?? '') ?? '');
  const receiver = positions.get(member.name);
  if (sender === undefined || receiver === undefined) return null;
  return <path d={`M${sender.x} ${sender.y}L${receiver.x} ${receiver.y}`} />;
}

function Dot({
  member,
  at,
  radius,
  value,
  isTabStop,
  move,
}: {
  readonly member: MemberMoment;
  readonly at: Point;
  readonly radius: number;
  readonly value: string | undefined;
  readonly isTabStop: boolean;
  readonly move: (event: KeyboardEvent) => void;
}) {
  const text = words.value;
  const { name, process } = member;
  const hasReceived = knows(member, value);
  const isRunning = process === 'running';
  const press = onPress(() => select({ member: name }));
  const label = [name, isRunning ? '' : text.process[process], hasReceived ? text.received : ''];
  const size = hasReceived ? radius : radius * 0.7;
  return (
    // biome-ignore lint/a11y/useSemanticElements: SVG cannot contain HTML buttons.
    <g
      class={`dot ${isRunning ? '' : 'off'} ${hasReceived ? 'heard' : ''}`}
      style={{ transform: `translate(${at.x}px, ${at.y}px)` }}
      role="button"
      tabindex={isTabStop || isSelected({ member: name }) ? 0 : -1}
      aria-label={label.filter((part) => part !== '').join(', ')}
      aria-pressed={isSelected({ member: name })}
      onClick={press.onClick}
      onKeyDown={(event) => {
        press.onKeyDown(event);
        move(event);
      }}
    >
      <title>{name}</title>
      <circle class="reach" r={radius + 5} />
      <circle class="body" r={size} />
      {!isRunning && <path d="M-4 -4L4 4M4 -4L-4 4" />}
    </g>
  );
}

function knows({ heard }: MemberMoment, value: string | undefined): boolean {
  return value !== undefined && heard.has(value);
}

/** The latest value of the member that has received the most values. */
function latestValue(members: readonly MemberMoment[]): string | undefined {
  const most = members.reduce<MemberMoment | undefined>((best, each) => {
    return (best?.heard.size ?? 0) >= each.heard.size ? best : each;
  }, undefined);
  return [...(most?.heard.keys() ?? [])].at(-1);
}
