/**
 * The machines and commands that produced the directories in `written/`. A release's entry points
 * are passed in, so that both that release and the current one can run them.
 */

/** @typedef {typeof import('quorate')} Quorate */
/** @typedef {import('quorate').Key} Key */

/** A machine with a part of every kind. @param {Quorate} quorate @param {import('quorate').PartOptions} on */
function inventory({ machine, map, orderedMap, set, list, cell }, on) {
  return machine({
    state: {
      left: 100,
      notes: { by: 'nobody', tags: ['new'] },
      /** @type {import('quorate').Part<import('quorate').StateMap<Key, unknown>>} */
      things: map(on),
      /** @type {import('quorate').Part<import('quorate').StateOrderedMap<Key, unknown>>} */
      byDay: orderedMap(on),
      /** @type {import('quorate').Part<import('quorate').StateSet<Key>>} */
      names: set(on),
      /** @type {import('quorate').Part<import('quorate').StateList<unknown>>} */
      queue: list(on),
      rate: cell(1.5),
    },
    commands: {
      put({ things }, /** @type {readonly [Key, unknown]} */ [key, value]) {
        things.set(key, value);
        return things.size;
      },
      file(state, /** @type {{ day: number, name: string, text: string }} */ { day, name, text }) {
        state.left -= 1;
        state.notes = { by: name, tags: [...state.notes.tags, text.slice(0, 3)] };
        state.byDay.set(day, text);
        state.names.add(name);
        state.queue.push({ day, name });
        state.rate.value += 1;
        return state.left;
      },
      drop({ things, queue }, /** @type {Key} */ key) {
        queue.shift();
        return things.delete(key);
      },
    },
    queries: {
      all(state) {
        const { left, notes, things, byDay, names, queue, rate } = state;
        return {
          ...{ left, notes, rate: rate.value },
          things: new Map(things.entries()),
          byDay: [...byDay.entries()],
          names: [...names.values()].sort(),
          queue: [...queue.values()],
        };
      },
    },
  });
}

/** A machine with two versions. Release 0.1 reset `seats` to 100 when it activated version 2. */
function tickets(/** @type {Quorate} */ { machine, cell }) {
  const first = machine({
    state: { seats: 100, sold: cell(0) },
    commands: {
      sell({ sold }, /** @type {number} */ count) {
        sold.value += count;
        return sold.value;
      },
      close(state) {
        state.seats = 0;
      },
    },
    queries: { sold: ({ sold }) => sold.value, seats: ({ seats }) => seats },
  });
  const second = machine({
    version: 2,
    from: first,
    state: { seats: 100, sold: cell(0), doubled: cell(0) },
    migrate({ sold }, { doubled }) {
      doubled.value = 2 * sold.value;
    },
    commands: {
      sell({ sold, doubled }, /** @type {number} */ count) {
        sold.value += count;
        doubled.value += 2 * count;
        return `two: ${sold.value}`;
      },
      close(state) {
        state.seats = 0;
      },
    },
    queries: {
      sold: ({ sold }) => sold.value,
      seats: ({ seats }) => seats,
      doubled: ({ doubled }) => doubled.value,
    },
  });
  return { first, second };
}

/**
 * A machine that implements the interface directly. It sums numbers, and its snapshots are text.
 */
export class Sum {
  total = 0;

  /** @param {Uint8Array} command */
  apply(command) {
    this.total += command[0] ?? 0;
    return /** @type {const} */ ({ ok: true, value: this.total });
  }

  snapshot() {
    return [new TextEncoder().encode(`${this.total}`)].values();
  }

  restore() {
    return {
      chunk: (/** @type {Uint8Array} */ bytes) => {
        this.total = Number(new TextDecoder().decode(bytes));
      },
      finish() {},
    };
  }
}

/** @param {Quorate} quorate */
export function defineMachines(quorate) {
  return {
    memory: inventory(quorate, {}),
    disk: inventory(quorate, { on: 'disk' }),
    tickets: tickets(quorate),
  };
}

/** One value of each type that a machine can store. */
export const values = /** @type {const} */ ([
  ['text', 'naïve ☕'],
  [7, 4711n],
  [8n, Uint8Array.of(0, 255)],
  ['date', new Date(1_700_000_000_000)],
  [true, { deep: [undefined, null, -0, Number.NaN], of: new Map([[1, new Set(['x'])]]) }],
  ['gone', 'soon'],
]);

/** Small files and early snapshots, because the output is committed to the repository. */
export const smallFiles = /** @type {const} */ ({
  tickMs: 20,
  settings: {
    snapshotAfterBytes: 4096,
    keptEntries: 4,
    log: { segmentBytes: 2 ** 17, reserveBytes: 0, spareSegmentsMax: 0 },
  },
});
