/**
 * Reads etcd's YAML or JSON configuration file. Values are read as strings and then parsed by the
 * setting's type: etcd's older YAML dialect treats `no` as false and `8_589_934_592` as a number,
 * but a member named `no` must stay a string.
 */
import type { Document, Scalar } from 'yaml';
import { invalid } from '../../base/invalid.ts';
import { type FlagName, fileSections, flagNamed, flagTable } from './flag-table.ts';

const switchWords = new Map([
  ...['y', 'yes', 'on'].map((word) => [word, 'true'] as const),
  ...['n', 'no', 'off'].map((word) => [word, 'false'] as const),
]);

/** Matches a line of a shell or systemd environment file. */
const variableLine = /^(export\s+)?(ETCD|QUORATE)_\w+=/;

/**
 * Parses a configuration file. Unknown settings are ignored with a warning, because files outlive
 * the version they were written for. In the TLS sections they are rejected, so that a typo cannot
 * silently disable protection. Throws `invalid-config`.
 */
export async function fileTexts(
  content: string,
  path: string,
  warnings: string[],
): Promise<Map<FlagName, string>> {
  const texts = new Map<FlagName, string>();
  const read = await parsed(content, path, warnings);
  if (read === null) {
    warnings.push(`${path} is empty: all settings have their defaults`);
    return texts;
  }
  const set = (flag: FlagName, value: unknown, what: string): void => {
    // A setting with an empty value keeps its default.
    if (value !== null) texts.set(flag, textFor(flag, value, what));
  };
  if (typeof read === 'string' && variableLine.test(read)) {
    const places = 'EnvironmentFile= in a systemd unit, or env_file: in a Compose file';
    throw invalid(
      `${path} contains environment variables, not a configuration: load it with ${places}`,
    );
  }
  for (const [given, value] of Object.entries(sectionOf(read, path))) {
    const name = given.toLowerCase();
    const section = Object.hasOwn(fileSections, name) ? fileSections[name] : undefined;
    if (section !== undefined) {
      const settings = sectionOf(value ?? {}, `${path}: ${name}`);
      for (const [inner, text] of Object.entries(settings)) {
        const what = `${path}: ${name}.${inner}`;
        const flag = flagIn(section, inner.toLowerCase());
        if (flag !== undefined) set(flag, text, what);
        else warnings.push(withoutEffect(inner, settings, what));
      }
      continue;
    }
    const flag = flagNamed(name);
    if (flag !== undefined && flag !== 'config-file') set(flag, value, name);
    else warnings.push(`${path}: unknown setting "${given}"`);
  }
  return texts;
}

/** Explains why an unknown TLS setting is harmless, or throws `invalid-config` if it may not be. */
function withoutEffect(name: string, settings: Record<string, unknown>, what: string): string {
  if (ofPeers.test(name)) return `${what} belongs under peer-transport-security`;
  if (settings[name] === null || settings[name] === '') return `${what} is not a known setting`;
  // etcd's legacy name, which old files still have next to the new one.
  if (name === 'ca-file' && settings[name] === settings['trusted-ca-file']) {
    return `${what} is the same as trusted-ca-file`;
  }
  throw invalid(`${what} is not a known setting`);
}

/** Peer settings are often written with their command-line names. */
const ofPeers = /^peer-/;

function flagIn(section: Readonly<Record<string, FlagName>>, name: string): FlagName | undefined {
  if (Object.hasOwn(section, name)) return section[name];
  const flag = flagNamed(name);
  return ofPeers.test(name) && Object.values(section).includes(flag!) ? flag : undefined;
}

async function parsed(content: string, path: string, warnings: string[]): Promise<unknown> {
  // Invalid encoding is harmless inside a comment.
  if (content.includes('\0') || content.replace(/(^|\s)#.*/g, '').includes('\uFFFD')) {
    throw invalid(`${path} is not UTF-8: save it in that encoding`);
  }
  // Imported lazily, because loading the YAML parser would slow every start.
  const { parseDocument, visit } = await import('yaml');
  // Normalize bare carriage returns and non-breaking spaces (pasted from web pages). The parser
  // would treat both as part of the adjacent value.
  const lines = content.replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' ');
  // If a setting is repeated, the last value wins, as in etcd.
  const options = { schema: 'failsafe', merge: true, uniqueKeys: false } as const;
  const document: Document = parseDocument(lines, options);
  for (const { code, message } of document.errors) {
    if (code !== 'MULTIPLE_DOCS') throw invalid(`${path}: ${message.split(':\n')[0]}`);
    warnings.push(`${path}: only the first YAML document is used`);
  }
  visit(document, {
    Scalar(_key, scalar: Scalar) {
      const isNull = scalar.type === 'PLAIN' && /^(~|null)?$/i.test(String(scalar.value));
      if (isNull) scalar.value = null;
    },
  });
  return document.toJS();
}

function sectionOf(value: unknown, what: string): Record<string, unknown> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    return value as Record<string, unknown>;
  }
  throw invalid(`${what} must be a mapping of settings`);
}

function textFor(flag: FlagName, value: unknown, what: string): string {
  if (Array.isArray(value)) return value.map((each) => textFor(flag, each, what)).join(',');
  if (typeof value !== 'string') {
    throw invalid(`${what} has a value of the wrong type`);
  }
  const { kind } = flagTable[flag];
  if (kind === 'whole') return integerText(value);
  if (kind === 'switch') return switchWords.get(value.toLowerCase()) ?? value;
  if (kind !== 'duration') return value;
  // A Go duration without a unit is in nanoseconds.
  const number = integerText(value);
  return /^\d+$/.test(number) ? `${number}ns` : value;
}

/** Normalizes integers that generators write as floats, such as `10000.0` or `8.589934592e+09`. */
function integerText(text: string): string {
  const isFraction = /^[+-]?\d+(\.\d+)?(e\+?\d+)?$/i.test(text) && /[.e]/i.test(text);
  return isFraction && Number.isSafeInteger(Number(text)) ? String(Number(text)) : text;
}
