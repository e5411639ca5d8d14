/** Locks and elections with their holders and waiters. */
import type { Holder, Lock } from '../../src/console/protocol.ts';
import { Table } from '../parts/table.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { linkTo } from '../state/route.ts';
import { numberText, spanText, words } from '../words/words.ts';

export function LocksTable({ locks }: { readonly locks: readonly Lock[] }) {
  const text = words.value;
  if (locks.length === 0) return <p class="empty">{text.noLocks}</p>;
  return (
    <Table
      columns={[
        { title: text.name },
        { title: text.heldBy },
        { title: text.waiting },
        { title: text.token, isNumber: true },
        { title: text.timeLeft, isNumber: true },
      ]}
      rows={locks.map(({ name, holder, waiting }) => ({
        key: name,
        cells: [
          <LockName key="name" name={lineOf(bytesOf(name))} />,
          <HolderLink key="holder" holder={holder} />,
          <Waiting key="waiting" waiting={waiting} />,
          numberText(holder.createRevision),
          spanText(1000 * holder.secondsLeft),
        ],
      }))}
    />
  );
}

/** The locks of `quorate/store` are stored under `quorate/KIND/`. */
function LockName({ name }: { readonly name: string }) {
  const text = words.value;
  const [, kind = '', own] = /^quorate\/(lock|lead|once)\/(.+)$/.exec(name) ?? [];
  return (
    <span class="code">
      {own ?? name}
      {own !== undefined && (
        <span class="soft"> {text.lockKinds[kind as keyof typeof text.lockKinds]}</span>
      )}
    </span>
  );
}

export function Waiting({ waiting }: { readonly waiting: readonly Holder[] }) {
  const text = words.value;
  if (waiting.length === 0) return <span class="soft">{text.none}</span>;
  return (
    <ol class="waiting">
      {waiting.map((each) => (
        <li key={each.key}>
          <HolderLink holder={each} />
        </li>
      ))}
    </ol>
  );
}

/** Labels a holder with its key's value, or with its lease id if the value is empty. */
export function HolderLink({ holder: { key, value, lease } }: { readonly holder: Holder }) {
  const name = lineOf(bytesOf(value)) || BigInt(lease).toString(16);
  return <a href={linkTo('keys', { key: lineOf(bytesOf(key)) })}>{name}</a>;
}
