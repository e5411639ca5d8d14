/** The commands that the runbook and the library's messages print, and which of them a test has taken. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { commands } from '../../src/cli/commands.ts';

const root = join(import.meta.dirname, '../..');
/** A command in a message ends with the sentence or its quotes. */
const command = new RegExp(
  `quorate (?:${Object.keys(commands).join('|')})\\b.*?(?=\\. |\\\\?[\`"]|$)`,
);

function runbookCommands(): string[] {
  const text = readFileSync(join(root, 'docs/operations/runbook.md'), 'utf8').replace(
    /\\\n +/g,
    '',
  );
  const found = text.matchAll(/^ {4,}((?:quorate|etcdctl) .*)|`((?:quorate|etcdctl) [^`]*)`/gm);
  return Array.from(found, ([, block, inline]) => block ?? inline!);
}

/** The lines of code that put a command into a message. The CLI's help and module constants are none. */
function messageLines(): string[] {
  return readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => /(?<!\.test)\.ts$/.test(file) && !file.startsWith('cli'))
    .flatMap((file) => readFileSync(join(root, 'src', file), 'utf8').split('\n'))
    .filter((line) => !/^\s*(\/?\*|\/\/)/.test(line) && !/^const \w+ = '/.test(line))
    .filter((line) => command.test(line) || line.includes('${runRestore('));
}

/** The longest text of a line that its message has for certain. */
function literalOf(line: string): string {
  const texts = line.slice(line.search(/[`']/)).split(/\$\{.*?\)?\}+|\\?`/);
  return texts.reduce((longest, text) => (text.length > longest.length ? text : longest));
}

export class PrintedCommands {
  readonly #runbook = runbookCommands();
  readonly #taken: string[] = [];
  #lines = messageLines();

  /** What no test has taken. The start of a command, as in `quorate status`, only names it. */
  get unused(): string[] {
    const isTaken = (text: string) => this.#taken.some((each) => `${each} `.startsWith(`${text} `));
    return [...this.#runbook.filter((text) => !isTaken(text)), ...this.#lines];
  }

  /** The runbook's first command with this text. */
  runbook(part: string | RegExp): string {
    const found = this.#runbook.find((each) => each.match(part));
    if (found === undefined) throw new Error(`the runbook has no command with ${part}`);
    this.#taken.push(found);
    return found;
  }

  /** The command in a message that was logged or thrown. */
  logged(message: string): string {
    const found = command.exec(message)?.[0];
    if (found === undefined) throw new Error(`there is no command in: ${message}`);
    this.#lines = this.#lines.filter((line) => !message.includes(literalOf(line)));
    return found;
  }

  /** A command without variable parts, from the source of its messages. */
  constant(start: string): string {
    const commandOf = (line: string) => command.exec(line)?.[0];
    const found = this.#lines.map(commandOf).find((each) => each?.startsWith(start));
    if (found === undefined) throw new Error(`no message has the command ${start}`);
    this.#lines = this.#lines.filter((line) => commandOf(line) !== found);
    return found;
  }
}
