/** Makes the arguments of the commands that manage a queue's tenants. */

interface Source {
  queue(): string;
  text(): string;
  duration(): number;
  pick<Value>(values: readonly Value[]): Value;
  maybe<Value>(make: () => Value): Value | undefined;
}

export const tenantName = (pick: Source['pick']): string =>
  pick([...'aaaaaaaaaaaabbbbbb', '\xff'.repeat(3_072)]);

export function tenantCommands(source: Source): [string, () => [args: unknown]][] {
  const { text, duration, pick, maybe } = source;
  const ref = () => ({ queue: source.queue(), tenant: tenantName(pick) });
  const limit = () => pick([0, 1, 2, 1e9]);
  const rate = () => ({ points: limit(), perMs: duration() });
  const override = <Value>(make: () => Value) => maybe(() => pick([make(), null]));
  const limits = () => ({
    concurrency: override(limit),
    rateLimit: override(rate),
    sizeMax: override(limit),
  });
  const defaults = () => ({
    tenantConcurrency: maybe(limit),
    tenantRateLimit: maybe(rate),
    tenantSizeMax: maybe(limit),
  });
  const from = () => ({ sequence: 9, sinceMs: 0, state: 'delayed', after: text(), until: '~' });
  return [
    ['tenant-set', () => [{ ...ref(), limits: limits() }]],
    ['tenant-pause', () => [{ ...ref(), forMs: maybe(duration) }]],
    ['tenant-resume', () => [ref()]],
    ['tenant-purge', () => [{ ...ref(), from: maybe(from) }]],
    [
      'queue-configure',
      () => [
        {
          queue: source.queue(),
          settings: defaults(),
          isWorker: maybe(() => true),
          ifUnset: maybe(() => true),
        },
      ],
    ],
  ];
}
