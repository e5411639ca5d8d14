/** `quorate explain`: what an error code means, and what to do about it. */
import { errorCodes } from '../base/errors.ts';
import { errorRemedies } from './error-remedies.ts';
import { parseFlags } from './flags.ts';

export const explainUsage = `quorate explain CODE          explain an error code and its remedy

  CODE   an error code such as no-leader; omit it to list all codes
  -md    print a Markdown table
  -json  print JSON`;

type Code = keyof typeof errorCodes;
const codes = Object.keys(errorCodes).sort() as Code[];

export async function explainCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, { md: 'switch', json: 'switch' });
  if (flags.md) {
    console.log(errorTable());
    return 0;
  }
  const unknown = positionals.filter((word) => !Object.hasOwn(errorCodes, word));
  if (unknown.length > 0) {
    console.error(
      `Unknown error code "${unknown[0]}". Run quorate explain to list all codes. The code ` +
        'of a `Refusal` is defined by your own state machine.',
    );
    return 2;
  }
  const requested = positionals.length > 0 ? (positionals as Code[]) : codes;
  if (flags.json) console.log(JSON.stringify(requested.map(infoOf)));
  else console.log(requested.map(explanation).join('\n\n'));
  return 0;
}

function infoOf(code: Code) {
  return { code, ...errorCodes[code], remedy: errorRemedies[code] };
}

function explanation(code: Code): string {
  return [code, errorCodes[code].meaning, errorRemedies[code] ?? ''].join('\n  ').trimEnd();
}

/** All codes as one Markdown table. */
function errorTable(): string {
  const rows = codes.map((code) => {
    const { retryable, meaning } = errorCodes[code];
    const cells = [`\`${code}\``, meaning, retryable ? 'yes' : '', errorRemedies[code] ?? ''];
    return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  });
  return ['| Code | Meaning | Retryable | What to do |', '|---|---|---|---|', ...rows].join('\n');
}
