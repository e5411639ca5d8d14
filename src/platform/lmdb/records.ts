/** Verifies the checksums of the raw records in a store's file. */

import { recordSum, type Span, sumBytes } from '../../base/record-sum.ts';
import type { FoundValue } from './page.ts';
import type { PageFile } from './page-file.ts';
import { decodeForm, formKey, type RecordForm, withoutSums } from './record-form.ts';
import type { TreeKind } from './tree-walk.ts';

const formSpan = spanOf(formKey);

export class Records implements TreeKind {
  readonly #file: PageFile;
  #form: RecordForm | undefined;
  /** Deferred checks of the records that precede the format record. */
  #early: (() => void)[] = [];

  /** @param form which records have checksums; by default, read from the format record */
  constructor(file: PageFile, form?: RecordForm) {
    this.#file = file;
    this.#form = form;
  }

  compare({ bytes: a, from: aFrom, end: aEnd }: Span, { bytes: b, from, end }: Span): number {
    const shared = Math.min(aEnd - aFrom, end - from);
    for (let at = 0; at < shared; at++) {
      const difference = a[aFrom + at]! - b[from + at]!;
      if (difference !== 0) return difference;
    }
    return aEnd - aFrom - (end - from);
  }

  found(key: Span, value: FoundValue): void {
    if (this.#form === undefined) this.#beforeForm(key, value);
    else if (this.#form === 'all' || this.compare(key, spanOf(this.#form.before)) < 0) {
      this.#check(key, value);
    }
  }

  #beforeForm(key: Span, value: FoundValue): void {
    const order = this.compare(key, formSpan);
    if (order < 0) {
      const copy = copyOf(key, value);
      this.#early.push(() => this.found(copy.key, copy.value));
      return;
    }
    if (order > 0) this.#form = withoutSums;
    else {
      this.#check(key, value);
      const { view, from, end } = value;
      this.#form = decodeForm(new Uint8Array(view.buffer, from, end - sumBytes - from));
    }
    for (const check of this.#early.splice(0)) check();
  }

  #check(key: Span, { view, from, end }: FoundValue): void {
    const valueEnd = end - sumBytes;
    if (valueEnd >= from && recordSum(key, view, from, valueEnd) === view.getUint32(valueEnd, true))
      return;
    throw this.#file.corruptError('a record does not match its checksum');
  }
}

function spanOf(bytes: Uint8Array): Span {
  return { bytes, from: 0, end: bytes.length };
}

/** Copies a record, because the traversal reuses its buffers. */
function copyOf(key: Span, { view, from, end }: FoundValue): { key: Span; value: FoundValue } {
  const value = new DataView(view.buffer.slice(from, end));
  return {
    key: spanOf(key.bytes.slice(key.from, key.end)),
    value: { view: value, from: 0, end: end - from },
  };
}
