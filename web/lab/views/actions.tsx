/** Actions on the selection, and the write form of a live simulation. */
import { useState } from 'preact/hooks';
import type { Act } from '../../../src/lab/session.ts';
import type { MemberMoment } from '../../../src/recording/moment.ts';
import { linkKey } from '../../../src/recording/moment.ts';
import {
  isPartitioned,
  leaderOf,
  runningIn,
  sidesAgainstLeader,
  unheardValue,
} from '../cluster-state.ts';
import { ringMax, sidesOf } from '../geometry.ts';
import { act, isBusy, pendingActs, session } from '../state/laboratory.ts';
import { moment } from '../state/player.ts';
import { isSelected, selected } from '../state/selected.ts';
import { words } from '../words/words.ts';
import { shownMembers } from './picture.tsx';

export function Actions() {
  const text = words.value;
  if (session.value === undefined) return null;
  const chosen = selected.value;
  // The buttons still belong to the previous run.
  const isStarting = isBusy.value && pendingActs.value.length === 0;
  const isGossip = session.value.kind === 'gossip';
  return (
    <section class="actions" aria-label={text.actions} aria-busy={isBusy.value} inert={isStarting}>
      <div class="tools">
        {chosen === undefined && (
          <p class="soft small">{isGossip ? text.selectGossipMember : text.selectMemberOrLink}</p>
        )}
        {chosen !== undefined && 'member' in chosen && <MemberActions name={chosen.member} />}
        {chosen !== undefined && 'between' in chosen && <LinkActions between={chosen.between} />}
      </div>
      <div class="tools">{isGossip ? <GossipActions /> : <ClusterActions />}</div>
      {isGossip ? <BroadcastForm /> : <WriteForm />}
    </section>
  );
}

function ClusterActions() {
  const text = words.value;
  return (
    <>
      <SimulationButton label={text.addMember} action={{ do: 'add' }} />
      <SplitButton isSplit={isPartitioned(moment.value)} sides={sidesAgainstLeader(moment.value)} />
    </>
  );
}

function GossipActions() {
  const names = shownMembers(moment.value).map(({ name }) => name);
  return <SplitButton isSplit={moment.value.sides.length > 1} sides={sidesOf(names)} />;
}

function SplitButton({
  isSplit,
  sides,
}: {
  readonly isSplit: boolean;
  readonly sides: readonly (readonly string[])[];
}) {
  const text = words.value;
  if (isSplit) return <SimulationButton label={text.healAll} action={{ do: 'split', sides: [] }} />;
  // Before the members have started, there is nothing to split.
  if (sides.some((side) => side.length === 0)) return null;
  return <SimulationButton label={text.split} action={{ do: 'split', sides }} />;
}

type MemberAction = 'kill' | 'start' | 'pause' | 'resume' | 'wipe' | 'remove' | 'transfer';

/** The actions available for a member in this state. */
function actionsFor({ process, role }: MemberMoment): readonly MemberAction[] {
  // A cluster this large runs gossip only, so it has no disk to wipe and no Raft membership to
  // change.
  if (moment.value.members.size > ringMax) return process === 'running' ? ['kill'] : ['start'];
  switch (process) {
    case 'running':
      return [
        'kill',
        'pause',
        'wipe',
        'remove',
        ...(role === 'follower' ? ['transfer' as const] : []),
      ];
    case 'paused':
      return ['resume', 'kill'];
    case 'down':
      return ['start', 'wipe', 'remove'];
    case 'wiped':
      return ['start', 'remove'];
    case 'removed':
      return [];
  }
}

function MemberActions({ name }: { readonly name: string }) {
  const text = words.value;
  const member = moment.value.members.get(name);
  if (member === undefined) return null;
  return (
    <>
      <strong>{name}</strong>
      {actionsFor(member).map((action) => (
        <SimulationButton
          key={action}
          label={text.action[action]}
          action={{ do: action, member: name }}
        />
      ))}
    </>
  );
}

function LinkActions({ between: [from, to] }: { readonly between: readonly [string, string] }) {
  const text = words.value;
  const state = moment.value.links.get(linkKey(from, to))?.state ?? 'whole';
  const actions = (['cut', 'slow', 'mend'] as const).filter((action) => {
    return { cut: 'cut', slow: 'slow', mend: 'whole' }[action] !== state;
  });
  return (
    <>
      <strong>{text.link(from, to)}</strong>
      {actions.map((action) => (
        <SimulationButton
          key={action}
          label={text.action[action]}
          action={{ do: action, from, to }}
        />
      ))}
    </>
  );
}

function SimulationButton({ label, action }: { readonly label: string; readonly action: Act }) {
  return (
    <button type="button" class="button" onClick={() => void act(action)}>
      {label}
    </button>
  );
}

/** A member that is down or paused would ignore a write. */
function selectedRunning(): string | undefined {
  return runningIn(moment.value).find(({ name }) => isSelected({ member: name }))?.name;
}

/** A form that writes a key through the selected member, or by default the leader. */
function WriteForm() {
  const text = words.value;
  const [key, setKey] = useState('x');
  const [value, setValue] = useState('1');
  const member = selectedRunning();
  const target = member ?? (leaderOf(moment.value) ?? runningIn(moment.value)[0])?.name;
  return (
    <form
      class="write"
      onSubmit={(event) => {
        event.preventDefault();
        if (target !== undefined) void act({ do: 'write', member: target, key, value });
        setValue(nextValue(value));
      }}
    >
      <input
        class="input code"
        aria-label={text.key}
        required
        maxLength={20}
        value={key}
        onInput={(event) => setKey(event.currentTarget.value)}
      />
      <span aria-hidden="true">=</span>
      <input
        class="input code"
        aria-label={text.value}
        required
        maxLength={40}
        value={value}
        onInput={(event) => setValue(event.currentTarget.value)}
      />
      <button type="submit" class="button main">
        {member === undefined ? text.write : text.writeTo(member)}
      </button>
    </form>
  );
}

/** A form that gossips a value from the selected member, or by default the first one. */
function BroadcastForm() {
  const text = words.value;
  const [typed, setValue] = useState<string>();
  const value = typed ?? unheardValue(moment.value);
  const member = selectedRunning() ?? runningIn(moment.value)[0]?.name ?? 'm0';
  return (
    <form
      class="write"
      onSubmit={(event) => {
        event.preventDefault();
        void act({ do: 'write', member, key: 'news', value });
        setValue(undefined);
      }}
    >
      <input
        class="input code"
        aria-label={text.value}
        required
        maxLength={40}
        value={value}
        onInput={(event) => setValue(event.currentTarget.value)}
      />
      <button type="submit" class="button main">
        {text.broadcastFrom(member)}
      </button>
    </form>
  );
}

/** Increments a numeric value, so that consecutive writes are distinguishable. */
function nextValue(value: string): string {
  return /^\d{1,9}$/.test(value) ? String(Number(value) + 1) : value;
}
