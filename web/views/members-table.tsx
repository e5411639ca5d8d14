/** Members with their role, replication progress and connectivity. */
import type { MemberReport, MemberState } from '../../src/console/protocol.ts';
import { type Column, type Row, Table } from '../parts/table.tsx';
import { leader, mainGroup, managed, members, reports, update } from '../state/live.ts';
import { present } from '../state/presence.ts';
import { mayChangeMembers } from '../state/session.ts';
import { numberText, sizeText, spanText, words } from '../words/words.ts';
import type { MemberChange } from './member-dialogs.tsx';

type BeginChange = (change: MemberChange) => void;

export function MembersTable({ begin }: { readonly begin: BeginChange }) {
  const text = words.value;
  const sorted = [...members.value].sort((a, b) => a.name.localeCompare(b.name));
  const linked = sorted.filter(({ number }) => number !== 0);
  const number = (title: string): Column => ({ title, isNumber: true });
  const columns: Column[] = [
    { title: text.member },
    { title: text.role },
    ...[text.term, text.applied, text.lag].map(number),
    ...linked.map(({ name }) => number(text.rttTo(name))),
    ...[text.onDisk, text.uptime].map(number),
    { title: text.version },
    ...(mayChangeMembers.value ? [{ title: text.actions, isTools: true }] : []),
  ];
  const rows = sorted.map((member) => rowOf(member, linked, begin));
  return <Table columns={columns} rows={rows} />;
}

function rowOf(member: MemberState, linked: readonly MemberState[], begin: BeginChange): Row {
  const report = reports.value.get(member.number);
  const group = mainGroup(report);
  const highestCommit = Math.max(
    0,
    ...Array.from(reports.value.values(), (each) => mainGroup(each)?.commitIndex ?? 0),
  );
  const formatOrDash = <Value,>(
    value: Value | undefined,
    show: (value: Value) => string,
  ): string => (value === undefined ? '–' : show(value));
  return {
    key: member.id || String(member.number),
    cells: [
      <Name key="name" member={member} />,
      <Role key="role" member={member} report={report} />,
      formatOrDash(group?.term, numberText),
      formatOrDash(group?.appliedIndex, numberText),
      formatOrDash(group?.appliedIndex, (applied) =>
        numberText(Math.max(0, highestCommit - applied)),
      ),
      ...linked.map(({ number }) => <Link key={number} from={report} to={number} />),
      formatOrDash(report?.store?.diskBytes, sizeText),
      formatOrDash(report?.upMs, spanText),
      formatOrDash(report?.version, String),
      <Tools key="tools" member={member} begin={begin} />,
    ],
  };
}

function Name({ member: { number, name, peerUrls } }: { readonly member: MemberState }) {
  const { connectedHere } = words.value;
  return (
    <>
      {name || peerUrls[0]}
      {number === update.value?.self && (
        <span class="here" title={connectedHere}>
          <span class="unseen">{` (${connectedHere})`}</span>
        </span>
      )}
    </>
  );
}

function Tools({ member, begin }: { readonly member: MemberState; readonly begin: BeginChange }) {
  const text = words.value;
  return (
    <>
      {actionsFor(member).map((kind) => (
        <button
          key={kind}
          type="button"
          class="button plain"
          onClick={() => begin({ kind, member })}
        >
          {text.memberAction[kind]}
        </button>
      ))}
    </>
  );
}

/** The actions available for a member in its current state. */
function actionsFor({ number, role }: MemberState): ('lead' | 'promote' | 'remove')[] {
  // A self-managing cluster chooses its own voters.
  if (managed.value !== undefined && role !== 'voter') return ['remove'];
  if (role === 'announced' || role === 'learner') return ['promote', 'remove'];
  const couldLead = number !== leader.value?.number && present.value.has(number);
  return couldLead ? ['lead', 'remove'] : ['remove'];
}

function Role({
  member,
  report,
}: {
  readonly member: MemberState;
  readonly report: MemberReport | undefined;
}) {
  const text = words.value;
  if (member.role === 'announced') return <span class="soft">{text.announced}</span>;
  const replica = managed.value?.roles.find(({ name }) => name === member.name);
  if (replica !== undefined) {
    return (
      <>
        {text.replicaRole[replica.role]}
        {member.number === leader.value?.number && (
          <strong class="leads">{` · ${text.leader}`}</strong>
        )}
        {!replica.responding && <span class="bad">{` · ${text.memberOffline}`}</span>}
      </>
    );
  }
  if (!present.value.has(member.number)) return <span class="bad">{text.memberOffline}</span>;
  if (member.number === leader.value?.number) return <strong class="leads">{text.leader}</strong>;
  if (member.role !== 'voter') return <>{text[member.role]}</>;
  const role = mainGroup(report)?.role;
  return <>{role === 'candidate' || role === 'pre-candidate' ? text.candidate : text.follower}</>;
}

function Link({ from, to }: { readonly from: MemberReport | undefined; readonly to: number }) {
  const text = words.value;
  if (from === undefined) return <span class="soft">–</span>;
  if (from.number === to) return <span class="soft">·</span>;
  const link = from.links.find((each) => each.to === to);
  if (link?.connected !== true) return <span class="bad">{text.unreachable}</span>;
  if (link.roundTripMs === undefined) return <>{text.reachable}</>;
  return <>{numberText(link.roundTripMs)} ms</>;
}
