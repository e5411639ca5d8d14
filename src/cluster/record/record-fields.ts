/** Tells a cluster record from JSON that damage or an edit has left in its place. Unknown fields pass. */
type Check = (value: unknown) => boolean;

const text: Check = (value) => typeof value === 'string';
const count: Check = (value) => Number.isSafeInteger(value) && Number(value) >= 0;
const archiveId: Check = (value) => text(value) && /^[\w-][\w.-]*$/.test(String(value));
const finite: Check = Number.isFinite;

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function listOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function fields(checks: Readonly<Record<string, Check>>): Check {
  return (value) => Object.entries(checks).every(([name, check]) => check(Object(value)[name]));
}

const member = fields({ id: finite, name: text, address: text });
const hasShape = fields({
  ...{
    format: count,
    serial: count,
    epoch: count,
    clusterId: count,
    restores: count,
    revision: count,
  },
  storeId: text,
  archive: archiveId,
  members: listOf(member),
  claim: optional(member),
  formerArchives: listOf(fields({ id: archiveId, restores: count, replacedMs: finite })),
  sealed: optional(
    fields({
      groups: listOf(fields({ name: text, index: count })),
      clockOffsetMs: optional(finite),
    }),
  ),
  recovery: optional(
    fields({ archive: optional(archiveId), restores: count, atMs: optional(finite) }),
  ),
  lease: optional(fields({ durationMs: finite, sessionTtlMs: finite, renewals: finite })),
  loss: optional(fields({ atMs: finite, keptUntilMs: finite })),
  clockOffsetMs: optional(finite),
  foundedAtMs: optional(finite),
  recoveries: optional(count),
  replacedClusters: optional(listOf(count)),
  pair: optional(listOf(finite)),
  startHoldMs: optional(finite),
  sessionHoldMs: optional(finite),
});

export function hasValidFields(record: object): boolean {
  const { state, sealed, recovery, restores } = Object(record);
  // A sealed record says what to restore.
  const hasSource = sealed !== undefined || recovery?.restores <= restores;
  return hasShape(record) && (state === 'running' || (state === 'sealed' && hasSource));
}
