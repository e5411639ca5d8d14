/** Random commands about the steps of a run. */

interface Source {
  held(): {
    readonly queue: string;
    readonly claim: { readonly id: string; readonly token: number };
  };
  step(): { readonly name: string; readonly occurrence: number };
  duration(): number;
  push(): unknown;
  maybe<Value>(make: () => Value): Value | undefined;
  /** Like `maybe`, for a field that release 0.3 lacks. */
  newer<Value>(make: () => Value): Value | undefined;
  text(): string;
  changes(): unknown;
  below(count: number): number;
}

export function runCommands(source: Source): [string, () => [unknown, number?]][] {
  const { held, step, text, duration, changes, push, maybe, newer, below } = source;
  const own = () => ({
    ...held(),
    step: { ...step(), kind: 'step' },
    caught: maybe(() => below(3)),
  });
  const some = <Value>(make: () => Value): Value[] => Array.from({ length: below(4) }, make);
  const marker = (kind: string) => ({ ...held(), step: { kind, name: 'r', occurrence: below(2) } });
  const ending = () => ({ ...held(), changes: maybe(changes), seen: below(3), unread: some(step) });
  const loser = () => ({ step: step(), effect: ['done', 'unknown', 'none'][below(5)] });
  const batch = () => ({ map: 'r/0', ended: below(5), delayMs: duration() });
  const late = () => ({ step: step(), durationMs: 1, [below(2) ? 'result' : 'failure']: text() });
  const writer = () => ['handler', 'a/0', 'b/0', 'r/0/a/a/0', 'r/0/b/a/0'][below(5)];
  const writing = () => {
    const { queue, claim } = held();
    return { queue, claim: { ...claim, appends: newer(() => below(3)) } };
  };
  // The lengths match the blob only sometimes, because its size is picked later.
  const lengths = () => [[0], [1, 2], [3], [10, 30], [1_500]][below(5)];
  const append = (): [unknown, number] => [
    {
      ...writing(),
      voids: some(writer),
      runs: below(8) ? [[writer(), lengths()]] : [],
      isRaw: true,
    },
    1,
  ];
  // A step's backoff takes several commands for one item, which chance alone rarely brings together.
  let postponed: ReturnType<typeof own> | undefined;
  let suspended: ReturnType<typeof held> | undefined;
  return [
    [
      'step',
      () => [
        {
          ...held(),
          step: step(),
          durationMs: maybe(duration),
          result: maybe(text),
          exact: newer(text),
          changes: maybe(changes),
          caught: newer(() => below(3)),
          supersedes: newer(() => [0, below(3)]),
          rivals: below(4) === 0 ? newer(() => [step(), step()]) : undefined,
        },
        5,
      ],
    ],
    [
      'step-result',
      () => {
        const { queue, claim } = held();
        const { name, occurrence } = step();
        return [[queue, claim.id, claim.token, name, occurrence, duration(), text()]];
      },
    ],
    [
      'step-start',
      () => [
        { ...own(), attempts: below(3), isSuspect: below(2) > 0, crashes: newer(() => below(3)) },
      ],
    ],
    [
      'step-fail',
      () => [
        {
          ...own(),
          attempt: below(3),
          failure: text(),
          durationMs: duration(),
          retryMs: maybe(duration),
          jitter: [0, 0.5, -1, 1e308][below(4)],
        },
      ],
    ],
    ['step-stop', () => [{ ...own(), stoppedBy: below(3) }]],
    [
      'step-postpone',
      () => {
        postponed = own();
        return [{ ...postponed, delayMs: duration() }];
      },
    ],
    [
      'reschedule',
      () => {
        const { queue, claim } = suspended ?? held();
        return [{ queue, id: claim.id, delayMs: below(4) ? 0 : duration() }];
      },
    ],
    ['invoke', () => [{ ...own(), child: push() }, 1]],
    [
      'suspend',
      () => [{ ...held(), pending: Array.from({ length: [0, 1, 10][below(3)]! }, step) }],
    ],
    [
      'race',
      () => [
        {
          ...marker('race'),
          winner: text(),
          seen: below(3),
          losers: some(loser),
          ends: below(2) > 0,
        },
      ],
    ],
    ['steps-running', () => [{ ...held(), steps: some(step) }]],
    ['patch', () => [{ ...marker('patch'), isPatched: below(2) > 0 }]],
    [
      'reruns',
      () => [
        {
          ...held(),
          rewinds: maybe(() => true),
          branches: maybe(() => some(() => ['r/0/a', 'r/0/b/m/0/1', text()][below(3)])),
          orders: some(() => below(5)),
          deadlines: some(() => ({ step: step(), lostTo: below(3) })),
        },
      ],
    ],
    [
      'suspend',
      () => {
        const { queue, claim } = (below(2) ? postponed : undefined) ?? held();
        const wakeMs = below(4) ? Date.UTC(2027, 0, 2) : undefined;
        const until = { seen: below(3), wakeMs, backsOff: below(4) > 0, batch: maybe(batch) };
        if (until.backsOff) suspended = { queue, claim };
        return [{ queue, claim, pending: [], until }];
      },
    ],
    ['run-complete', () => [{ ...ending(), ...writing(), result: text() }, 5]],
    ['run-continue', () => [{ ...ending(), incarnation: maybe(() => 'i') }, 6]],
    ['run-defer', () => [{ ...held(), error: text(), jitter: below(3) - 1 }]],
    [
      'map-list',
      () => [
        {
          ...held(),
          list: { path: 'r/0', digests: some(text), slots: maybe(() => [below(3)]) },
        },
      ],
    ],
    ['output-append', append],
    ['output-append', append],
    ['output-open', () => [(({ queue, claim }) => ({ queue, id: claim.id }))(held())]],
    ['claim-lost', () => [held()]],
    [
      'stopping',
      () => [
        {
          ...held(),
          steps: below(3) ? some(late) : undefined,
          ending: ['returned', 'unknown'][below(4)],
        },
      ],
    ],
  ];
}

export function itemTraits(below: Source['below']): object {
  const others = [
    { name: 'n', incarnation: 'i' },
    { retryMs: 5, backoff: 'fixed' },
    { keepCompleted: false, keepFailed: false },
    { retryDefaults: { attempts: 1, retryMs: 7_200_000, backoff: 'fixed' } },
  ];
  return { version: below(4) || undefined, ...others[below(5)] };
}
