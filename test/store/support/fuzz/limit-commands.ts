/** Makes the arguments of the commands of rate limits. */

export function limitCommands(
  pick: <Value>(values: readonly Value[]) => Value,
  duration: () => number,
  below: (count: number) => number,
): [string, () => [args: unknown]][] {
  const maybe = <Value>(make: () => Value) => (below(10) < 3 ? make() : undefined);
  return [
    [
      'limit',
      () => [
        [
          'quorate/limit/a',
          pick([0, 5, 5, 1e308, -1]),
          duration() + pick([0, 0, -1, below(3_000)]),
          pick([1, 1, 0, -2, 0.1, 1e308]),
        ],
      ],
    ],
    [
      'limit-hit',
      () => [
        {
          key: 'quorate/limit/a',
          action: pick(['read', 'add', 'add', 'refund', 'set', 'delete']),
          hits: pick([1, 1, 0, -2, 0.1, 1e308, -1e308]),
          windowMs: duration(),
          penalty: maybe(() => ({
            points: pick([0, 2, -1e308]),
            blockMs: duration(),
            on: pick(['first', 'each', 'doubling']),
          })),
        },
      ],
    ],
    ['limit-until', () => [['quorate/limit/a', 3, below(12), duration(), 1]]],
    ['limit-reset', () => ['quorate/limit/a']],
  ];
}
