/** Random commands of a shared cache. */

type Pick = <Value>(values: readonly Value[]) => Value;

function cacheKey(pick: Pick): [slot: string, id: string] {
  return [`quorate/counter/a%!k${pick([0, 1, 2])}`, pick(['a', 'b', 'c'])];
}

/** The arguments of `cache-read`. The addresses are those of `cacheKey()`, and the highest. */
function cacheRead(pick: Pick): [cache: string, tagSets: unknown[], addresses: number[]] {
  const address = () => pick([10, 11, 2 ** 29 + 10, 2 ** 53 - 1]);
  const tagSets = [[pick([[], [0, 1]]), pick([null, '2 '])]];
  return ['quorate/counter/a%!', tagSets, [address(), address()]];
}

function cacheWrite(pick: Pick): unknown[] {
  const [cache, tagSets, addresses] = cacheRead(pick);
  const rowOf = (address: number) => [
    address,
    pick([0, 5]),
    pick([0, 1, 60_000]),
    pick([0, 1]),
    pick([null, null, 0]),
  ];
  return [cache, tagSets, addresses.map(rowOf), pick([8, 8, 9])];
}

/** A command's value. `cache-write` changes nothing unless a head is readable. */
export function blobOf(name: string, length: number, byte: number): Uint8Array {
  const isHead = name === 'cache-free' && length > 0;
  return isHead ? new TextEncoder().encode('{"counters":8}') : new Uint8Array(length).fill(byte);
}

export const cacheQueries = (pick: Pick): [string, unknown][] => [
  ['cache-get', cacheKey(pick)],
  ['cache-read', cacheRead(pick)],
];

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
    ['cache-write', () => [cacheWrite(pick)]],
    ['cache-drop', () => ['quorate/counter/a%!']],
    ['counter-set', () => [[pick(['quorate/counter/a', 'quorate/counter/a%!k1']), pick([0, 5])]]],
  ];
}
