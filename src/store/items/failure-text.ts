/**
 * What is stored about a failed attempt. Network errors often give their reason only in `code`,
 * `cause` or `errors`.
 */
import { clipText } from '../../base/clip-text.ts';
import { has } from '../../base/prototypes.ts';
import { withoutCredentials } from '../../base/quoting.ts';
import { describeError } from '../backends/calls/failures.ts';

const linesMax = 20;
const lineLengthMax = 300;

/**
 * Appends the code and inner errors to the stack. They also replace an empty message, which an
 * `AggregateError` often has.
 */
export function describeFailure(thrown: unknown): { error: string; stack: string | undefined } {
  const { error, stack } = describeThrown(thrown);
  const lines: string[] = [];
  const code = codeOf(thrown);
  if (code !== undefined) lines.push(clipText(`Code: ${code}`, lineLengthMax));
  addInnerErrors(thrown, lines, new Set([thrown]));
  if (lines.length === 0) return { error, stack };
  return {
    error: error || lines.slice(0, 3).join('; '),
    stack: [stack ?? error, ...lines].join('\n'),
  };
}

/** A plain object is described by its fields. Nested ones are left out, because they may hold a request's headers. */
function describeThrown(thrown: unknown): ReturnType<typeof describeError> {
  const described = describeError(thrown);
  const names = described.error === '[object Object]' ? namesOf(thrown) : [];
  if (names.length === 0) return described;
  const fields = names.slice(0, linesMax).map((name) => {
    const value = fieldOf(thrown, name);
    return `${name}: ${Object(value) === value ? '...' : describeError(value).error}`;
  });
  return { ...described, error: clipText(`{ ${fields.join(', ')} }`, lineLengthMax) };
}

function addInnerErrors(outer: unknown, lines: string[], seen: Set<unknown>): void {
  const cause = fieldOf(outer, 'cause');
  const inner = [
    ...(cause === undefined ? [] : [['Caused by', cause] as const]),
    ...listOf(fieldOf(outer, 'errors')).map((each) => ['Includes', each] as const),
  ];
  for (const [label, error] of inner) {
    if (lines.length >= linesMax || seen.has(error)) continue;
    seen.add(error);
    const code = codeOf(error);
    const text = `${label}: ${code === undefined ? '' : `[${code}] `}${describeThrown(error).error}`;
    lines.push(clipText(text, lineLengthMax));
    addInnerErrors(error, lines, seen);
  }
}

function namesOf(thrown: unknown): string[] {
  try {
    return typeof thrown === 'object' ? Object.keys(thrown!) : [];
  } catch {
    // A proxy threw. The failure must still be recorded.
    return [];
  }
}

export function listOf(errors: unknown): unknown[] {
  try {
    return Array.isArray(errors) ? errors.slice(0, linesMax) : [];
  } catch {
    return ['(reading errors threw)'];
  }
}

export function codeOf(error: unknown): string | number | undefined {
  const code = fieldOf(error, 'code');
  if (typeof code === 'string') return withoutCredentials(code);
  return typeof code === 'number' ? code : undefined;
}

export function fieldOf(error: unknown, name: string): unknown {
  if (typeof error !== 'object' || error === null) return undefined;
  try {
    return has(error, name) ? Reflect.get(error, name) : undefined;
  } catch {
    // A getter threw. Use a placeholder, because the failure must still be recorded.
    return `(reading ${name} threw)`;
  }
}
