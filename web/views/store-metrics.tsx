/** The store's size and quota. */
import { reports, update } from '../state/live.ts';
import { numberText, sizeText, words } from '../words/words.ts';

export function StoreMetrics() {
  const text = words.value;
  const store = reports.value.get(update.value?.self ?? 0)?.store;
  if (store === undefined) return null;
  const used =
    store.quotaBytes === 0
      ? sizeText(store.usedBytes)
      : text.ofTotal(sizeText(store.usedBytes), sizeText(store.quotaBytes));
  const metrics = [
    [text.keyCount, numberText(store.keys)],
    [text.revision, numberText(store.revision)],
    [text.compactedTo, numberText(store.compactRevision)],
    [text.leaseCount, numberText(store.leases)],
    [text.watchCount, numberText(store.watches)],
    [text.inUse, used],
  ];
  return (
    <dl class="figures">
      {metrics.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
