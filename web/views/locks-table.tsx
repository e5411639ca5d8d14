/** Locks and elections with their holders and waiters. */
import type { Holder, Listed, Lock } from '../../src/console/protocol.ts';
import { unescaped } from '../../src/primitives/record-keys.ts';
import { Omitted } from '../parts/pages.tsx';
import { Table } from '../parts/table.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { update } from '../state/live.ts';
import { linkTo } from '../state/route.ts';
import { numberText, spanText, words } from '../words/words.ts';

export function LocksTable({ locks }: { readonly locks: readonly Lock[] }) {
  const text = words.value;
  return (
    <Table
      columns={[
        { title: text.name },
        { title: text.heldBy },
        { title: text.waiting },
        { title: text.token, isNumber: true },
        { title: text.heldFor, isNumber: true },
      ]}
      rows={locks.map(({ name, holders, waiting, isUncertain, permits }) => ({
        key: name,
        cells: [
          <LockName key="name" name={lineOf(bytesOf(name))} permits={permits} />,
          <Contenders key="holders" list={holders} />,
          <>
            <Contenders list={waiting} />
            {isUncertain && waiting.total > 0 && <p class="soft small">{text.mayHoldToo}</p>}
          </>,
          holders.items.map(({ createRevision }) => (
            <div key={createRevision}>{numberText(createRevision)}</div>
          )),
          holders.items.map(({ key, createRevision }) => (
            <HeldFor key={key} holder={`${createRevision} ${key}`} />
          )),
        ],
      }))}
    />
  );
}

/** A lock's key records no time, so the page knows only when it first saw each. Least recently shown first. */
const firstSeenMs = new Map<string, number>();
const rememberedMax = 5_000;

function HeldFor({ holder }: { readonly holder: string }) {
  // Renders again at each heartbeat.
  void update.value;
  const seenMs = firstSeenMs.get(holder) ?? Date.now();
  firstSeenMs.delete(holder);
  firstSeenMs.set(holder, seenMs);
  if (firstSeenMs.size > rememberedMax) firstSeenMs.delete(firstSeenMs.keys().next().value!);
  return <div>≥ {spanText(Date.now() - seenMs)}</div>;
}

/** The locks of `quorate/store` are stored under `quorate/KIND/`. */
function LockName({ name, permits }: { readonly name: string; readonly permits: number }) {
  const text = words.value;
  const [, kind = '', own] = /^quorate\/(lock|lead|once)\/(.+)$/.exec(name) ?? [];
  return (
    <span class="code">
      {own === undefined ? name : unescaped(own)}
      {own !== undefined && (
        <span class="soft">
          {' '}
          {permits > 1
            ? text.semaphore(numberText(permits))
            : text.lockKinds[kind as keyof typeof text.lockKinds]}
        </span>
      )}
    </span>
  );
}

export function Contenders({ list }: { readonly list: Listed<Holder> }) {
  if (list.total === 0) return <span class="soft">{words.value.none}</span>;
  return (
    <ul>
      {list.items.map((each) => (
        <li key={each.key}>
          <HolderLink holder={each} />
        </li>
      ))}
      <Omitted list={list} />
    </ul>
  );
}

/** Labels a holder with its key's value, or with its lease id if the value is empty. */
function HolderLink({ holder: { key, value, valueBytes, lease } }: { readonly holder: Holder }) {
  const bytes = bytesOf(value);
  const name = lineOf(bytes) || BigInt(lease).toString(16);
  return (
    <a href={linkTo('keys', { key: lineOf(bytesOf(key)) })}>
      {bytes.length < valueBytes ? `${name}…` : name}
    </a>
  );
}
