/**
 * Detects commands that use the real clock or randomness, which would make replicas diverge, and
 * commands that are `async`. It inspects the source text, which catches most cases and costs
 * nothing while commands run. A finding rejects the command's calls, so a doubtful one does not count.
 */
import { QuorateError } from '../base/errors.ts';
import type { DefinitionFacts } from './shape.ts';

/** A nondeterministic call in a command, and the context property to use instead. */
export interface OutsideRead {
  readonly command: string;
  readonly reads: string;
  readonly instead: 'time' | 'random';
  /** It is harmless where `command-globals.ts` applies. */
  readonly isReplaced: boolean;
}

/** Not a property of something else, nor the end of a longer name. */
const start = String.raw`(?<![\w$]|(?<!globalThis|global|\.\.)\.)`;
/** Compilers call an imported function as `(0, module.name)(…)`. */
const call = String.raw`\)?\s*\(\s*`;
const clock = new RegExp(
  String.raw`${start}(?:Date\.now\b|(?:new )?Date\(\s*\)|new Date\b(?!\s*[(.])|Temporal\.Now\b|process\.hrtime\b)|\bperformance\.now(?=\()`,
  'g',
);
/** A helper of the same name would need the context as its argument. */
const dice = new RegExp(
  String.raw`${start}Math\.random\b|\b(?:randomUUID(?=${call}\))|random(?:Bytes|Int)(?=${call}\d[\d_, ]*\))|getRandomValues(?=${call}new ))`,
  'g',
);

const token =
  /\/\*[\s\S]*?\*\/|\/\/.*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|(?<=(?:[(,=:!&|?[>]|return)\s*)\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n])+\/|[\s\S]/y;
const templateText = /(?:\\[\s\S]|[^`\\])*?(?:`|\$\{)|[\s\S]*/y;

export function outsideReads({ commands }: Pick<DefinitionFacts, 'commands'>): OutsideRead[] {
  return [...commands.values()].flatMap(({ name, run }) => {
    const code = codeOf(String(run));
    const found = (pattern: RegExp, instead: OutsideRead['instead']): OutsideRead[] => {
      const matches = code.matchAll(pattern).filter((match) => !isLocal(match));
      return [...new Set(matches.map(([reads]) => reads))].map((reads) => ({
        command: name,
        reads,
        instead,
        isReplaced: /Date|Temporal|Math/.test(reads),
      }));
    };
    return [...found(clock, 'time'), ...found(dice, 'random')];
  });
}

export function outsideReadError({ command, reads, instead }: OutsideRead): QuorateError {
  const text = `the command ${command} uses ${reads}, which differs between members and on replay, so it was not run: use \`${instead}\` from its context, in a new version that lists the command in \`changed\``;
  return new QuorateError('invalid-config', text, { details: { command, reads } });
}

/** Whether the command itself defines the function that it calls, or the object that has it. */
function isLocal({ 0: reads, index, input: code }: RegExpExecArray): boolean {
  if (!/^\w+$/.test(reads) || /\b(?:crypto|require|getBuiltinModule)\b/.test(code)) return false;
  const before = code.slice(0, index);
  // As in `seeded(random).randomInt(6)`.
  if (before.endsWith(').')) return true;
  const name = /(\w+)\.$/.exec(before)?.[1] ?? reads;
  const definition = String.raw`\bfunction\s+${name}\b|\b${name}\s*(?:=(?!=)|[,}])|\b${name}\(\)\s*\{`;
  return new RegExp(definition).test(code);
}

/** The source without comments, regular expressions and the text of strings. */
function codeOf(source: string): string {
  let code = '';
  let at = 0;
  const take = (pattern: RegExp): string => {
    pattern.lastIndex = at;
    const [text] = pattern.exec(source)!;
    at += text.length;
    return text;
  };
  /** For each open brace, whether it began an expression in a template. */
  const braces: boolean[] = [];
  while (at < source.length) {
    const text = take(token);
    const entersText = text === '`' || (text === '}' && braces.pop() === true);
    if (text === '{') braces.push(false);
    if (entersText && take(templateText).endsWith('${')) braces.push(true);
    const isComment = /^\/[/*]/.test(text);
    code += isComment ? ' ' : entersText || text.length > 1 ? '""' : text;
  }
  return code;
}

/** Lists the `async` commands. Replicas cannot wait, so they reject every call to one. */
export function asyncCommands({ commands }: Pick<DefinitionFacts, 'commands'>): string[] {
  const isAsync = (run: unknown): boolean =>
    Object.prototype.toString.call(run) === '[object AsyncFunction]';
  return [...commands.values()].filter(({ run }) => isAsync(run)).map(({ name }) => name);
}
