/** Validates the fields of a console request. */
import { QuorateError } from '../base/errors.ts';

type FieldValues = Readonly<Record<string, unknown>>;

/** Typed accessors for a request's fields. Each throws `invalid-input` for a wrong value. */
export class Fields {
  readonly #values: FieldValues;

  constructor(values: FieldValues) {
    this.#values = values;
  }

  /** @throws QuorateError `malformed-message` unless the text is a JSON object */
  static read(text: string): Fields {
    let value: unknown;
    try {
      value = text === '' ? {} : JSON.parse(text);
    } catch (cause) {
      throw new QuorateError('malformed-message', 'the request body is not valid JSON', { cause });
    }
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
      return new Fields(value as FieldValues);
    }
    throw new QuorateError('malformed-message', 'the request body must be a JSON object');
  }

  has(name: string): boolean {
    return this.#get(name) !== undefined;
  }

  text(name: string): string {
    const value = this.#get(name);
    if (typeof value === 'string') return value;
    throw invalid(name, 'a string');
  }

  optionalText(name: string): string | undefined {
    return this.has(name) ? this.text(name) : undefined;
  }

  optionalInteger(name: string): number | undefined {
    return this.has(name) ? this.integer(name) : undefined;
  }

  number(name: string): number {
    const value = this.#get(name);
    return typeof value === 'number' ? value : fail(name, 'a number');
  }

  /** Decodes a base64 field. */
  bytes(name: string): Uint8Array {
    return bytesOfBase64(this.text(name)) ?? fail(name, 'base64');
  }

  /** A non-negative integer, or `fallback` if the field is absent. */
  integer(name: string, fallback?: number): number {
    const value = this.#get(name) ?? fallback;
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
    throw invalid(name, 'a non-negative integer');
  }

  flag(name: string): boolean {
    const value = this.#get(name) ?? false;
    if (typeof value === 'boolean') return value;
    throw invalid(name, 'true or false');
  }

  /** A 64-bit id, given as a decimal string. */
  id(name: string): bigint {
    const text = this.text(name);
    if (/^-?\d{1,20}$/.test(text)) return BigInt(text);
    throw invalid(name, 'an id');
  }

  oneOf<Word extends string>(name: string, words: readonly Word[]): Word {
    const text = this.text(name);
    return words.find((word) => word === text) ?? fail(name, words.join(' or '));
  }

  /** An array of objects. */
  list(name: string, itemsMax: number): Fields[] {
    const value = this.#get(name);
    if (!Array.isArray(value) || value.length > itemsMax) {
      throw invalid(name, `an array of at most ${itemsMax} items`);
    }
    return value.map((item: unknown) => {
      if (typeof item === 'object' && item !== null) return new Fields(item as FieldValues);
      throw invalid(name, 'an array of objects');
    });
  }

  #get(name: string): unknown {
    return Object.hasOwn(this.#values, name) ? this.#values[name] : undefined;
  }
}

function fail(name: string, expected: string): never {
  throw invalid(name, expected);
}

function invalid(name: string, expected: string): QuorateError {
  return new QuorateError('invalid-input', `"${name}" must be ${expected}`);
}

function bytesOfBase64(text: string): Uint8Array | undefined {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(text)) return undefined;
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return undefined;
  }
}
