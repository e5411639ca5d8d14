/** `quorate get`, `put`, `delete` and `watch`: read and write the keys of a store. */
import { durationMs } from '../base/duration.ts';
import { printable } from '../base/printable.ts';
import { ownPrefix } from '../store/backends/key-layout.ts';
import { bytes, type Change, type Entry, type Keyspace, QuorateError } from '../store.ts';
import { confirm } from './confirm.ts';
import { asOperator, operatorUsage } from './operator-access.ts';

export const getUsage = `quorate get KEY [--prefix]   read a key, or all keys with a prefix

  --prefix               all keys that begin with KEY; '' matches every key
  --keys-only            omit the values
  --limit N              maximum number of keys
${operatorUsage}

  Exits with 1 if the key does not exist. JSON output has one line per key.

  Examples: quorate get greeting
            quorate get --prefix users/ --json`;

export const putUsage = `quorate put KEY [VALUE]      write a key; reads stdin if VALUE is omitted

  --ttl 30s              delete the key after this time
${operatorUsage}

  Example: quorate put greeting hello`;

export const deleteUsage = `quorate delete KEY [--prefix]   delete a key, or all keys with a prefix

  --prefix               all keys that begin with KEY, except the store's own under ${ownPrefix}
  --yes                  with --prefix: do not ask first
${operatorUsage}

  Exits with 1 if a single key did not exist. It also works in a full store.

  Examples: quorate delete greeting
            quorate delete cache/ --prefix`;

export const watchUsage = `quorate watch KEY [--prefix]  print changes to a key or prefix until interrupted

  --prefix               all keys that begin with KEY; '' matches every key
  --after REVISION       also print past changes after this revision
${operatorUsage}

  Example: quorate watch --prefix users/ --json`;

/** Runs `quorate get`. */
export function getCommand(args: readonly string[]): Promise<number> {
  const kinds = { prefix: 'switch', 'keys-only': 'switch', limit: 'number' } as const;
  return asOperator(args, kinds, async ({ store }, { flags, positionals }) => {
    const key = onlyKey(positionals, getUsage, flags.prefix);
    if (key === undefined) return 2;
    const keys = store.keyspace('', bytes);
    let found = 0;
    for await (const entry of flags.prefix
      ? entriesWithPrefix(keys, key, flags.limit)
      : singleEntry(keys, key)) {
      found++;
      if (flags.json) await printLine(JSON.stringify(entryJson(entry, flags['keys-only'])));
      else if (flags['keys-only']) await printLine(entry.key);
      else if (flags.prefix) await printLine(`${entry.key}\t`, entry.value);
      else await printLine('', entry.value);
    }
    return found > 0 || flags.prefix ? 0 : 1;
  });
}

/** Runs `quorate put`. */
export function putCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, { ttl: 'text' }, async ({ store }, { flags, positionals }) => {
    const [key, value, ...rest] = positionals;
    if (key === undefined || rest.length > 0) return missingKey(putUsage);
    const ttl = flags.ttl === undefined ? {} : { ttlMs: durationMs(flags.ttl, '-ttl') };
    const revision = await store.put(key, value ?? (await standardInput()), ttl);
    if (flags.json) console.log(JSON.stringify({ key, revision }));
    return 0;
  });
}

/** Runs `quorate delete`. */
export function deleteCommand(args: readonly string[]): Promise<number> {
  const kinds = { prefix: 'switch', yes: 'switch' } as const;
  return asOperator(args, kinds, async ({ store }, { flags, positionals }) => {
    const key = onlyKey(positionals, deleteUsage);
    if (key === undefined) return 2;
    if (flags.prefix) {
      const deleted = await deletePrefix(store.keyspace('', bytes), key, flags);
      const text = deleted ? 'Deleted the keys that begin' : 'No key begins';
      console.log(
        flags.json ? JSON.stringify({ prefix: key, deleted }) : `${text} with "${printable(key)}".`,
      );
      return 0;
    }
    const deleted = await store.delete(key);
    if (flags.json) console.log(JSON.stringify({ key, deleted }));
    return deleted ? 0 : 1;
  });
}

/** Resolves to whether there was such a key. */
async function deletePrefix(
  keys: Keyspace<Uint8Array>,
  prefix: string,
  flags: { readonly yes: boolean },
): Promise<boolean> {
  if (prefix.startsWith(ownPrefix)) {
    const text = `keys under ${ownPrefix} are reserved for the store: delete a queue's items with \`quorate queue purge\``;
    throw new QuorateError('reserved-key', text);
  }
  // Without a limit, because the hidden keys of the store could use it up.
  const entries = entriesWithPrefix(keys, prefix, undefined);
  const first = await entries.next().finally(() => entries.return(undefined));
  if (first.done) return false;
  const which = prefix === '' ? 'all keys' : `the keys that begin with "${printable(prefix)}"`;
  await confirm(`delete ${which}, such as "${printable(first.value.key)}"`, flags);
  await keys.deleteAll(prefix === '' ? {} : { prefix });
  return true;
}

/** Runs `quorate watch`. */
export function watchCommand(args: readonly string[]): Promise<number> {
  const kinds = { prefix: 'switch', after: 'number' } as const;
  return asOperator(args, kinds, async ({ store }, { flags, positionals }) => {
    const key = onlyKey(positionals, watchUsage, flags.prefix);
    if (key === undefined) return 2;
    const stopping = new AbortController();
    for (const signal of ['SIGINT', 'SIGTERM'] as const)
      process.once(signal, () => stopping.abort());
    const range = flags.prefix ? (key === '' ? {} : { prefix: key }) : { key };
    const after = flags.after === undefined ? {} : { after: flags.after };
    const options = { ...range, ...after, signal: stopping.signal };
    try {
      for await (const change of store.keyspace('', bytes).watch(options)) {
        await printChange(change, flags.json);
      }
    } catch (error) {
      if (!stopping.signal.aborted) throw error;
    }
    return 0;
  });
}

async function printChange(change: Change<Uint8Array>, json: boolean): Promise<void> {
  const { type, key } = change;
  if (json)
    return printLine(JSON.stringify(type === 'put' ? { type, ...entryJson(change) } : change));
  return type === 'put' ? printLine(`put\t${key}\t`, change.value) : printLine(`delete\t${key}`);
}

/** Returns the single key argument. Otherwise prints the usage and returns undefined. */
function onlyKey(
  positionals: readonly string[],
  usage: string,
  isOptional = false,
): string | undefined {
  const [key = isOptional ? '' : undefined, ...rest] = positionals;
  if (key !== undefined && rest.length === 0) return key;
  missingKey(usage);
  return undefined;
}

function missingKey(usage: string): number {
  console.error(`Missing KEY argument.\n\n${usage}`);
  return 2;
}

async function standardInput(): Promise<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  let read = '';
  for await (const chunk of process.stdin) read += decoder.decode(chunk, { stream: true });
  return read + decoder.decode();
}

async function* singleEntry(
  keys: Keyspace<Uint8Array>,
  key: string,
): AsyncGenerator<Entry<Uint8Array>> {
  const entry = await keys.entry(key);
  if (entry !== undefined) yield entry;
}

function entriesWithPrefix(
  keys: Keyspace<Uint8Array>,
  prefix: string,
  limit: number | undefined,
): AsyncGenerator<Entry<Uint8Array>> {
  return keys.entries({
    ...(prefix === '' ? {} : { prefix }),
    ...(limit === undefined ? {} : { limit }),
  });
}

/** Converts an entry for JSON output. A value that is not text is encoded as base64. */
function entryJson({ key, value, revision, createRevision }: Entry<Uint8Array>, keysOnly = false) {
  const fields = { key, revision, createRevision };
  if (keysOnly) return fields;
  try {
    return {
      ...fields,
      value: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value),
    };
  } catch {
    return { ...fields, base64: Buffer.from(value).toString('base64') };
  }
}

/** Prints a line, with backpressure. */
async function printLine(text: string, value: Uint8Array = new Uint8Array()): Promise<void> {
  const line = Buffer.concat([Buffer.from(text), value, Buffer.from('\n')]);
  await new Promise<void>((resolve) => process.stdout.write(line, () => resolve()));
}
