/**
 * Caches a connection's recent request headers. Clients repeat the same few, varying only gRPC's
 * microsecond deadline, so headers that are otherwise equal are not parsed and validated again.
 */
import { isSound, type RequestHead, requestHead } from './request-head.ts';
import type { Field } from './static-table.ts';

const deadlineName = 'grpc-timeout';
/** The maximum number of cached header lists, and the maximum characters in each. */
const headsMax = 16;
const headLettersMax = 2_048;

interface Known {
  readonly fields: readonly Field[];
  readonly head: RequestHead;
  /** The index of the deadline field, or −1 unless there is exactly one. */
  readonly deadlineAt: number;
}

export class HeaderCache {
  /** The newest first. */
  readonly #known: Known[] = [];

  /** Like {@link requestHead}, but cached. */
  read(fields: readonly Field[]): RequestHead | undefined {
    for (const known of this.#known) {
      if (known.fields === fields) return known.head;
      if (!isAlike(known, fields)) continue;
      const { head, deadlineAt } = known;
      return deadlineAt < 0 ? head : withDeadline(head, fields[deadlineAt]!.value);
    }
    const head = requestHead(fields);
    if (head !== undefined) this.#remember(fields, head);
    return head;
  }

  #remember(fields: readonly Field[], head: RequestHead): void {
    const letters = fields.reduce((sum, { name, value }) => sum + name.length + value.length, 0);
    if (letters > headLettersMax) return;
    const at = fields.findIndex(isDeadline);
    const deadlineAt = at === fields.findLastIndex(isDeadline) ? at : -1;
    if (this.#known.unshift({ fields, head, deadlineAt }) > headsMax) this.#known.pop();
  }
}

function isDeadline({ name }: Field): boolean {
  return name === deadlineName;
}

function isAlike({ fields: known, deadlineAt }: Known, fields: readonly Field[]): boolean {
  if (known.length !== fields.length) return false;
  for (let at = 0; at < fields.length; at++) {
    const one = known[at]!;
    const other = fields[at]!;
    if (one === other) continue;
    if (one.name !== other.name || (at !== deadlineAt && one.value !== other.value)) return false;
  }
  return true;
}

function withDeadline({ request, bodyBytes }: RequestHead, value: string): RequestHead | undefined {
  if (!isSound(deadlineName, value)) return undefined;
  const { version, method, path, authority } = request;
  const headers = { ...request.headers };
  headers[deadlineName] = value;
  return { request: { version, method, path, authority, headers }, bodyBytes };
}
