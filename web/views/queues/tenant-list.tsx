/** The tenants of a queue by backlog, with a search by name and buttons to pause, resume and purge each. */
import type { Paged } from '../../../src/console/protocol.ts';
import type { TenantSummary } from '../../../src/console/queue-protocol.ts';
import { ActionButton } from '../../parts/action.tsx';
import { useFilterField } from '../../parts/inputs.tsx';
import { Pages, usePages } from '../../parts/pages.tsx';
import { Table } from '../../parts/table.tsx';
import { showToast } from '../../parts/toast.tsx';
import { linkTo } from '../../state/route.ts';
import { call } from '../../state/server.ts';
import { durationText, numberText, timeText, words } from '../../words/words.ts';
import { mayChangeQueue } from './actions.tsx';

const shownStates = ['waiting', 'running', 'failed'] as const;

/** @param only the tenant that the page shows, if any */
export function TenantList({ queue, only }: { queue: string; only: string | undefined }) {
  const text = words.value;
  const { title, find, empty, status, backlog, limits, all } = text.tenants;
  const [wanted, field] = useFilterField(find, 'tenants');
  const fields = { queue, tenant: only, text: wanted };
  const pages = usePages<Paged<TenantSummary>>('queue-tenants', fields);
  const columns = [
    ...[text.tenant, status].map((title) => ({ title })),
    ...[backlog, ...shownStates.map((state) => text.states[state])].map((title) => ({
      title,
      isNumber: true,
    })),
    { title: limits },
    { title: text.actions, isTools: true },
  ];
  return (
    <section class="section" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {only === undefined ? field : <a href={linkTo('queues', { queue })}>{all}</a>}
      </header>
      <Pages pages={pages} empty={empty}>
        {(items) => <Table columns={columns} rows={items.map((each) => rowOf(queue, each))} />}
      </Pages>
    </section>
  );
}

function rowOf(queue: string, summary: TenantSummary) {
  const text = words.value;
  const { name: tenant, size, counts, paused } = summary;
  const actions = [paused ? 'resume' : 'pause', ...(size > 0 ? ['purge' as const] : [])] as const;
  const labels = { ...text.queueAction, purge: text.purge };
  const run = async (action: string): Promise<void> => {
    const { changed } = await call<{ changed?: number }>('change-tenant', {
      queue,
      tenant,
      action,
    });
    if (changed !== undefined) showToast(text.itemsChanged(changed));
  };
  const cells = [
    <a key="name" class="code" href={linkTo('queues', { queue, tenant })}>
      {tenant}
    </a>,
    statusOf(summary),
    ...[size, ...shownStates.map((state) => counts[state])].map((count) => numberText(count)),
    limitsOf(summary),
    mayChangeQueue(queue) &&
      actions.map((action) => (
        <ActionButton
          key={action}
          isPlain
          isDangerous={action === 'purge'}
          label={labels[action]}
          title={text.actionConfirm(labels[action], tenant)}
          explanation={text.tenants.hint[action]}
          run={() => run(action)}
        />
      )),
  ];
  return { key: tenant, cells };
}

function statusOf({ heldBy, heldUntilMs }: TenantSummary): string {
  const { active, heldBy: reasons, pausedUntil } = words.value.tenants;
  if (heldBy === 'pause' && heldUntilMs !== undefined) return pausedUntil(timeText(heldUntilMs));
  return heldBy === undefined ? active : reasons[heldBy];
}

/** JSON has turned Infinity into null. */
function limitsOf({
  limits: { rateLimit, concurrency, sizeMax },
  overridden,
}: TenantSummary): string {
  const text = words.value;
  const limits = [
    [
      'rateLimit',
      text.rateLimit,
      rateLimit?.points && `${numberText(rateLimit.points)} / ${durationText(rateLimit.perMs)}`,
    ],
    ['concurrency', text.concurrency, concurrency && numberText(concurrency)],
    ['sizeMax', text.tenants.sizeMax, sizeMax && numberText(sizeMax)],
  ] as const;
  const shown = limits.flatMap(([name, label, value]) => {
    if (overridden.includes(name)) return text.tenants.override(`${label}: ${value || '∞'}`);
    return value ? `${label}: ${value}` : [];
  });
  return shown.join(' · ') || '–';
}
