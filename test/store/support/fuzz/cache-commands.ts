/** Random commands of a shared cache. */

type Pick = <Value>(values: readonly Value[]) => Value;

export function cacheKey(pick: Pick): [slot: string, id: string] {
  return [`quorate/counter/a%!k${pick([0, 1, 2])}`, pick(['a', 'b', 'c'])];
}

export function cacheCommands(pick: Pick): [string, () => [unknown, number?]][] {
  return [
    [
      'cache-free',
      () => [
        {
          head: 'quorate/cache/a%!',
          counters: [pick(['quorate/counter/a%!k1', 'quorate/counter/a'])],
        },
        1,
      ],
    ],
    [
      'cache-set',
      () => [
        [
          ...cacheKey(pick),
          pick([0, 5, -5]),
          pick([0, 1, 60_000]),
          pick([0, 2, 8]),
          pick([null, null, 0, 5]),
          pick([[], [cacheKey(pick)]]),
        ],
      ],
    ],
    ['cache-drop', () => ['quorate/counter/a%!']],
    ['counter-set', () => [[pick(['quorate/counter/a', 'quorate/counter/a%!k1']), pick([0, 5])]]],
  ];
}
