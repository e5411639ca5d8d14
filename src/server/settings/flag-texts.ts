/** Parses flag values as lists, booleans, numbers and durations. */
import { durationMs } from '../../base/duration.ts';
import { invalid } from '../../etcd/invalid.ts';
import { type FlagName, flagTable } from './flag-table.ts';

/** Whoever knows the cluster's token may prove to be a member, where `peer-auto-tls` is given. */
const secret: ReadonlySet<FlagName> = new Set(['initial-cluster-token', 'discovery-password']);

/** Reads texts by the table. */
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

  /** What was given, for the log; without what is secret, or may be. */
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
   * Refuses what the server would do otherwise than is asked. Throws `invalid-config`.
   * @param isThere whether there is a member already: nothing has to be discovered any more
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

  whole(name: FlagName, range: { least?: number; most?: number } = {}): number {
    const text = this.text(name);
    const value = wholeNumber(text);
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

/** A whole number as Go writes it: `0x10`, `0o20`, `020` and `1_6` are all sixteen. */
function wholeNumber(text: string): number | undefined {
  const forms = /^([+-]?)(?:0o?([0-7_]*[0-7])|(0x[\da-f_]*[\da-f]|0b[01_]*[01]|0|[1-9][\d_]*))$/i;
  const match = forms.exec(text);
  if (match === null) return undefined;
  const [, sign, octal, other = ''] = match;
  const value = Number((octal === undefined ? other : `0o${octal}`).replaceAll('_', ''));
  return sign === '-' ? -value : value;
}
