/** The Overview: quorum, members, metrics and recent events. */

import { ActionButton, DialogButton } from '../parts/action.tsx';
import { Notice, Section } from '../parts/basics.tsx';
import { Chart, type Line } from '../parts/chart.tsx';
import { openDialog } from '../parts/dialog.tsx';
import { hasMember, leader, managed, members, reports, update } from '../state/live.ts';
import { type Moment, moments } from '../state/metrics.ts';
import { call } from '../state/server.ts';
import { mayAdminister, mayChangeMembers, session } from '../state/session.ts';
import { words } from '../words/words.ts';
import { Groups } from './groups-table.tsx';
import { MaintenanceTools } from './maintenance.tsx';
import { MemberDialog } from './member-dialogs.tsx';
import { MembersTable } from './members-table.tsx';
import { Quorum } from './quorum.tsx';
import { Roles } from './roles.tsx';
import { SpaceTable } from './space-table.tsx';
import { StoreMetrics } from './store-metrics.tsx';
import { Timeline } from './timeline.tsx';

export function Overview() {
  const text = words.value;
  if (update.value === undefined) return <p class="empty">{text.loading}</p>;
  if (!hasMember.value)
    return (
      <>
        <Roles />
        <SpaceTable />
      </>
    );
  return (
    <div class="overview">
      <Quorum />
      <Alarms />
      <Roles />
      <Section
        title={text.members}
        tools={
          mayChangeMembers.value &&
          managed.value === undefined && (
            <DialogButton label={text.addMember}>
              <MemberDialog change={{ kind: 'add' }} />
            </DialogButton>
          )
        }
      >
        <MembersTable begin={(change) => openDialog(<MemberDialog change={change} />)} />
      </Section>
      <Groups />
      <div class="charts">
        <Chart title={text.requestsPerSecond} unit="" lines={linesOf(({ requests }) => requests)} />
        <Chart title={text.latency} unit=" ms" lines={linesOf(({ slowestMs }) => slowestMs)} />
        <Chart title={text.syncsPerSecond} unit="" lines={linesOf(({ syncs }) => syncs)} />
      </div>
      <div class="columns">
        <Section title={text.timeline}>
          <Timeline />
        </Section>
        {session.value?.hasStore === true && (
          <Section title={text.store}>
            <StoreMetrics />
            {mayAdminister.value && (
              <div class="tools">
                <MaintenanceTools />
              </div>
            )}
          </Section>
        )}
      </div>
      {session.value?.hasStore === true && <SpaceTable />}
    </div>
  );
}

/** One line for each member that reports. */
function linesOf(value: (moment: Moment) => number | null): Line[] {
  return [...members.value]
    .sort((a, b) => a.name.localeCompare(b.name))
    .filter(({ number }) => reports.value.has(number))
    .map(({ number, name }) => ({
      name,
      isMain: number === leader.value?.number,
      points: (moments.value.get(number) ?? []).map((moment) => {
        return { at: moment.atSeconds, value: value(moment) };
      }),
    }));
}

function Alarms() {
  const text = words.value;
  const alarms = update.value?.alarms ?? [];
  const notices = alarms.map(({ member, alarm }) => {
    const name = members.value.find(({ id }) => id === member)?.name ?? member;
    return (
      <Notice key={`${member} ${alarm}`} kind="bad">
        <span>{alarm === 'no-space' ? text.alarmSpace(name) : text.alarmCorrupt(name)}</span>
        {mayAdminister.value && (
          <ActionButton
            label={text.disarm}
            title={text.disarmConfirm}
            explanation={text.disarmHint}
            run={() => call('disarm-alarm', { member, alarm })}
          />
        )}
      </Notice>
    );
  });
  return <>{notices}</>;
}
