/**
 * The stored form of a push. Rows outlive releases, so a change needs a new `format`, and must keep the
 * fields by which an older relay holds back the row's group.
 */
import { wireDuration } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { type Push, pushShape } from '../../primitives/queue/push.ts';
import { type QueueSettings, settingsShape } from '../../primitives/queue/queue-state.ts';
import type { Row } from './table.ts';

const format = 1;

export interface RowContent {
  readonly outbox: string;
  readonly id: string;
  readonly push: Push;
  /** On the wall clock. It replaces the push's delay, which would start again when the row is relayed. */
  readonly dueMs: number | undefined;
  /** The queue's, while the process has not stored them yet. It may never do so. */
  readonly settings: QueueSettings | undefined;
  readonly value: Uint8Array;
}

export function encodeRow({ value, ...fields }: RowContent): string {
  return stringifyJson({ format, ...fields, value: value.toBase64() });
}

/** A row that may be corrupt, or come from another release. */
export class ParsedRow {
  readonly row: Row;
  readonly #fields: Partial<Record<keyof RowContent | 'format', unknown>>;

  constructor(row: Row) {
    this.row = row;
    // The value comes last, so a body that a short column has cut off still names its group.
    this.#fields = parse(row.body) ?? parse(`${row.body.split(',"value":', 1)[0]}}`) ?? {};
  }

  /** Unchecked, so only for comparing. */
  get queue(): unknown {
    return Object(this.#fields.push).queue;
  }

  /** Its queue and group, if it has a group that can be read. */
  get group(): string | undefined {
    const { queue, group } = Object(this.#fields.push) as Partial<Push>;
    return typeof group === 'string' && typeof queue === 'string' ? `${queue}/${group}` : undefined;
  }

  /** @throws QuorateError `invalid-input` */
  decode(outbox: string, wallMs: number): Pick<RowContent, 'push' | 'settings' | 'value'> {
    const { format: given, outbox: owner, id, push, dueMs = 0, settings, value } = this.#fields;
    if (typeof given === 'number' && given > format)
      throw invalid(`has the format ${given}, which is newer than this release: upgrade Quorate`);
    if (
      given !== format ||
      !pushShape(push) ||
      (settings !== undefined && !settingsShape(settings)) ||
      typeof value !== 'string' ||
      !Number.isFinite(dueMs)
    )
      throw invalid('has a corrupt body: check that the column stores long text unchanged');
    if (owner !== outbox)
      throw invalid(
        `belongs to the outbox ${stringifyJson(owner)}: give each outbox its own table`,
      );
    if (id !== this.row.id) throw invalid('has another id than row() gave it: insert it unchanged');
    const delayMs = wireDuration(Math.max(0, (dueMs as number) - wallMs)) || undefined;
    return { push: { ...push, delayMs }, settings, value: Uint8Array.fromBase64(value) };
  }
}

function parse(json: string): object | undefined {
  try {
    return Object(JSON.parse(json));
  } catch {
    return undefined; // `decode()` reports it
  }
}

const invalid = (why: string): QuorateError => new QuorateError('invalid-input', `the row ${why}`);
