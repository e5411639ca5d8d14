/** Parses flag values as lists, booleans, numbers and durations. */
import { durationMs } from '../../base/duration.ts';
import { invalid } from '../../base/invalid.ts';
import { type FlagName, flagTable } from './flag-table.ts';

/**
 * Flags whose values are never logged. With `peer-auto-tls`, the cluster token is enough to
 * authenticate as a member.
 */
const secret: ReadonlySet<FlagName> = new Set(['initial-cluster-token', 'discovery-password']);

/** Typed access to flag values, according to the flag table. */
export class Flags {
  readonly #texts: ReadonlyMap<FlagName, string>;

  constructor(texts: ReadonlyMap<FlagName, string>) {
    this.#texts = texts;
  }

  withoutEffect(): string[] {
    return [...this.#texts.keys()].flatMap((name) => {
      const flag: { readonly without?: string } = flagTable[name];
      return flag.without === undefined || this.text(name) === ''
        ? []
        : [`--${name} has no effect: ${flag.without}`];
    });
  }

  /** The explicitly set values for logging, without anything that may be secret. */
  given(): Record<string, string | number> {
    const entries = [...this.#texts].filter(([name]) => !secret.has(name));
    return Object.fromEntries(
      entries.map(([name, text]) => {
        const isNumber = flagTable[name].kind === 'whole' && /^\d{1,15}$/.test(text);
        return [name, isNumber ? Number(text) : text];
      }),
    );
  }

  /**
   * Rejects flags that the server cannot honor. Throws `invalid-config`.
   * @param isThere whether a member already exists, in which case discovery flags do not matter
   */
  refuse(isThere: boolean): void {
    for (const [name, text] of this.#texts) {
      if (isThere && name.startsWith('discovery')) continue;
      const flag: { readonly refused?: string; readonly standard: string } = flagTable[name];
      if (flag.refused === undefined || text === '' || text === flag.standard) continue;
      throw invalid(`--${name}: ${flag.refused}`);
    }
  }

  isGiven(name: FlagName): boolean {
    return this.text(name) !== '' && this.#texts.has(name);
  }

  text(name: FlagName): string {
    return this.#texts.get(name) ?? flagTable[name].standard;
  }

  list(name: FlagName): string[] {
    return this.text(name)
      .split(',')
      .map((each) => each.trim())
      .filter((each) => each !== '');
  }

  switch(name: FlagName): boolean {
    const text = this.text(name);
    if (['true', 't', '1', 'TRUE', 'True', 'T'].includes(text)) return true;
    if (['false', 'f', '0', 'FALSE', 'False', 'F', ''].includes(text)) return false;
    throw invalid(`invalid boolean value "${text}" for -${name}`);
  }

  integer(name: FlagName, range: { least?: number; most?: number } = {}): number {
    const text = this.text(name);
    const value = parseInteger(text);
    const { least = 0, most = Number.MAX_SAFE_INTEGER } = range;
    if (value === undefined || value < least || value > most) {
      throw invalid(
        `invalid value "${text}" for flag -${name}: expected an integer in ${least} … ${most}`,
      );
    }
    return value;
  }

  duration(name: FlagName): number {
    const text = this.text(name);
    return text === '' ? 0 : durationMs(text, name);
  }
}

/** Parses an integer in Go syntax: `0x10`, `0o20`, `020` and `1_6` are all sixteen. */
function parseInteger(text: string): number | undefined {
  const forms = /^([+-]?)(?:0o?([0-7_]*[0-7])|(0x[\da-f_]*[\da-f]|0b[01_]*[01]|0|[1-9][\d_]*))$/i;
  const match = forms.exec(text);
  if (match === null) return undefined;
  const [, sign, octal, other = ''] = match;
  const value = Number((octal === undefined ? other : `0o${octal}`).replaceAll('_', ''));
  return sign === '-' ? -value : value;
}
