/** `quorate export`: exports a typed machine's state from a member or backup as JSON Lines. */
import { backupFile, exportBackup } from '../index.ts';
import { accessKinds, accessUsage, clientOf } from './access-flags.ts';
import { parseFlags } from './flags.ts';

export const exportUsage = `quorate export --member HOST:PORT --group NAME   export a typed machine's state as JSON Lines
quorate export --in FILE [--group NAME]          export it from a backup

  --at INDEX             wait until the member has applied this index
  --local                use the member's local state, without a quorum check
  --out FILE             write to a new file instead of stdout
${accessUsage}

  The first line holds the log index of the export. The last line marks it as complete.

  Examples: quorate export --member 127.0.0.1:7001 --group counters
            quorate export --in app.backup --group counters --out counters.jsonl`;

const kinds = {
  ...accessKinds,
  in: 'text',
  group: 'text',
  at: 'number',
  local: 'switch',
  out: 'text',
} as const;

/** Runs the command. Throws `invalid-config` for invalid flags, and any export error. */
export async function exportCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, kinds);
  const { member, in: file, group, at, local, out } = flags;
  const isValid = (member === undefined) !== (file === undefined) && positionals.length === 0;
  if (!isValid || (member !== undefined && group === undefined)) {
    console.error(`Specify either --member with --group, or --in.\n\n${exportUsage}`);
    return 2;
  }
  const groupFilter = group === undefined ? {} : { group };
  if (file !== undefined) {
    await writeLines(exportBackup(backupFile(file), groupFilter), out);
    return 0;
  }
  const client = await clientOf(member!, flags);
  try {
    const consistency = local ? 'local' : 'linearizable';
    const request = { groups: [group!], consistency, ...(at === undefined ? {} : { at }) } as const;
    await writeLines(exportBackup(await client.backup(request), groupFilter), out);
    return 0;
  } finally {
    await client.close();
  }
}

async function writeLines(lines: AsyncIterable<string>, out: string | undefined): Promise<void> {
  if (out !== undefined) {
    await backupFile(out).write(encoded(lines));
    return;
  }
  for await (const line of lines) {
    if (process.stdout.write(`${line}\n`)) continue;
    await new Promise<void>((resolve) => process.stdout.once('drain', () => resolve()));
  }
}

async function* encoded(lines: AsyncIterable<string>): AsyncGenerator<Uint8Array, void> {
  const encoder = new TextEncoder();
  let text = '';
  for await (const line of lines) {
    text += `${line}\n`;
    if (text.length < 65_536) continue;
    yield encoder.encode(text);
    text = '';
  }
  yield encoder.encode(text);
}
