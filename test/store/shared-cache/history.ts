/** The checker of a shared cache: its calls must be linearizable, except that a get may always miss. */

export interface Call {
  /** A `load` is the start of a loader, and counts as a set that removes nothing. */
  readonly type: 'get' | 'load' | 'set' | 'delete' | 'invalidate' | 'clear';
  readonly process: object;
  readonly key?: string;
  readonly tags?: readonly string[];
  /** What a set wrote, which is unique, or what a get returned. */
  value?: string | undefined;
  readonly expiresAtMs?: number;
}

interface Recorded extends Call {
  readonly start: number;
  readonly startMs: number;
  /** Infinity unless it was acknowledged. */
  end: number;
}

export class History {
  readonly calls: Recorded[] = [];
  #tick = 0;

  async record(call: Call, startMs: number, run: () => Promise<unknown>): Promise<void> {
    const recorded = { ...call, start: ++this.#tick, startMs, end: Number.POSITIVE_INFINITY };
    this.calls.push(recorded);
    if (call.type === 'load') recorded.end = recorded.start;
    const result = await run();
    recorded.end = Math.min(recorded.end, ++this.#tick);
    if (call.type === 'get') recorded.value = result as string | undefined;
  }

  /** One example of each kind of violation. */
  violations(): Record<string, string> {
    const found: Record<string, string> = {};
    const hits = this.calls.filter(({ type, value }) => type === 'get' && value !== undefined);
    const writes = this.calls.filter(({ type }) => type !== 'get');
    const sets = new Map(writes.map((each) => [each.value, each]));
    // A write has taken effect once it is acknowledged, or once a get has returned its value.
    const appliedBy = new Map(writes.map((each) => [each, each.end]));
    for (const { value, end } of hits) {
      const set = sets.get(value);
      if (set) appliedBy.set(set, Math.min(appliedBy.get(set)!, end));
    }
    const follows = (later: Recorded, set: Recorded): boolean => {
      const areAcknowledged = Number.isFinite(set.end + later.end);
      const isInCallOrder = later.process === set.process && later.start > set.start;
      return later.start > appliedBy.get(set)! || (isInCallOrder && areAcknowledged);
    };
    for (const get of hits) {
      const set = sets.get(get.value);
      const text = `get(${get.key}) at ${Math.round(get.startMs)} ms returned ${get.value!.slice(0, 20)}`;
      if (set === undefined || set.key !== get.key) found['a foreign value'] ??= text;
      else if (get.startMs > set.expiresAtMs! + 1) found['an expired value'] ??= text;
      else
        for (const later of writes)
          if (appliedBy.get(later)! < get.start && follows(later, set) && removes(later, set))
            found[`stale after ${later.type}`] ??= text;
    }
    return found;
  }
}

function removes(write: Call, set: Call): boolean {
  if (write.type === 'invalidate') return write.tags!.some((tag) => set.tags!.includes(tag));
  return write.type === 'clear' || (write.type !== 'load' && write.key === set.key);
}
