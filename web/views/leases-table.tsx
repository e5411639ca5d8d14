/** Leases with their keys and remaining TTL. */
import type { LeaseState } from '../../src/console/protocol.ts';
import { type Column, Table } from '../parts/table.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { linkTo } from '../state/route.ts';
import { mayWrite } from '../state/session.ts';
import { spanText, words } from '../words/words.ts';

export function LeasesTable({
  leases,
  end,
}: {
  readonly leases: readonly LeaseState[];
  readonly end: (lease: LeaseState) => void;
}) {
  const text = words.value;
  const columns: Column[] = [
    { title: text.lease },
    { title: text.timeLeft, isNumber: true },
    { title: text.ttl, isNumber: true },
    { title: text.keys },
    ...(mayWrite.value ? [{ title: text.actions, isTools: true }] : []),
  ];
  const rows = leases.map((lease) => ({
    key: lease.id,
    cells: [
      <span key="id" class="code">
        {BigInt(lease.id).toString(16)}
      </span>,
      spanText(1000 * lease.secondsLeft),
      spanText(1000 * lease.secondsGranted),
      <Keys key="keys" lease={lease} />,
      <button key="end" type="button" class="button plain" onClick={() => end(lease)}>
        {text.revokeLease}
      </button>,
    ],
  }));
  return <Table columns={columns} rows={rows} />;
}

function Keys({ lease: { keys } }: { readonly lease: LeaseState }) {
  if (keys.length === 0) return <span class="soft">–</span>;
  return (
    <ul class="code">
      {keys.map((key) => (
        <li key={key}>
          <a href={linkTo('keys', { key: lineOf(bytesOf(key)) })}>{lineOf(bytesOf(key))}</a>
        </li>
      ))}
    </ul>
  );
}
