/** Leases with their keys and remaining TTL. */
import type { LeaseState } from '../../src/console/protocol.ts';
import { ActionButton } from '../parts/action.tsx';
import { Omitted } from '../parts/pages.tsx';
import { type Column, Table } from '../parts/table.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { mayChange } from '../state/key-ranges.ts';
import { linkTo } from '../state/route.ts';
import { call } from '../state/server.ts';
import { mayWrite } from '../state/session.ts';
import { spanText, words } from '../words/words.ts';

export function LeasesTable({ leases }: { readonly leases: readonly LeaseState[] }) {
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
      mayWrite.value && lease.keys.items.every((key) => mayChange(key)) && (
        <ActionButton
          isPlain
          isDangerous
          label={text.revokeLease}
          title={text.revokeLeaseConfirm}
          explanation={text.revokeLeaseHint}
          run={() => call('revoke', { id: lease.id, seen: lease.stamp })}
        >
          <Keys lease={lease} />
        </ActionButton>
      ),
    ],
  }));
  return <Table columns={columns} rows={rows} />;
}

function Keys({ lease: { keys } }: { readonly lease: LeaseState }) {
  if (keys.total === 0) return <span class="soft">–</span>;
  return (
    <ul class="code">
      {keys.items.map((key) => (
        <li key={key}>
          <a href={linkTo('keys', { key: lineOf(bytesOf(key)) })}>{lineOf(bytesOf(key))}</a>
        </li>
      ))}
      <Omitted list={keys} />
    </ul>
  );
}
