/** `quorate completion`: generates shell completions from the command definitions. */

export const completionUsage = `quorate completion bash|zsh|fish   print a shell completion script

  Examples: quorate completion bash > /etc/bash_completion.d/quorate
            quorate completion zsh > "\${fpath[1]}/_quorate"
            quorate completion fish > ~/.config/fish/completions/quorate.fish`;

/** Runs the command, generating completions for the given commands. */
export async function completionCommand(
  [shell, ...rest]: readonly string[],
  commands: Readonly<Record<string, () => Promise<{ readonly usage: string }>>>,
): Promise<number> {
  const completed = Object.entries(commands).map(async ([name, load]) =>
    completedOf(name, (await load()).usage),
  );
  const script = completionFor(shell, await Promise.all(completed));
  if (script === undefined || rest.length > 0) {
    console.error(`Specify a shell: bash, zsh or fish.\n\n${completionUsage}`);
    return 2;
  }
  console.log(script);
  return 0;
}

/** The completion data of a command. */
export interface Completed {
  readonly name: string;
  readonly about: string;
  /** Flags, including dashes, and subcommand names. */
  readonly words: readonly string[];
}

/** Extracts completions from a usage text. */
export function completedOf(name: string, usage: string): Completed {
  const [firstLine = ''] = usage.split('\n');
  const about = /\s{2,}(\S.*)$/.exec(firstLine)?.[1] ?? '';
  const [beforeExamples = ''] = usage.split(/^\s*Examples?:/m);
  const flags = beforeExamples.match(/(?<![\w-])--?[a-z](?:[\w-]*\w)?(?![\w-])/g) ?? [];
  const verbs = [...usage.matchAll(new RegExp(`^quorate ${name} \\[?([a-z|]+)\\b`, 'gm'))];
  const known = verbs.flatMap(([, each]) => each!.split('|')).filter((verb) => verb !== 'flags');
  const words = new Set([...known, ...flags]);
  return { name, about, words: [...words] };
}

/** The completion script for a shell, or undefined if the shell is not supported. */
export function completionFor(
  shell: string | undefined,
  commands: readonly Completed[],
): string | undefined {
  if (shell === 'bash') return bash(commands);
  if (shell === 'zsh') return zsh(commands);
  return shell === 'fish' ? fish(commands) : undefined;
}

function bash(commands: readonly Completed[]): string {
  const cases = commands.map(({ name, words }) => `    ${name}) words='${words.join(' ')}' ;;`);
  return `# completes quorate in bash
_quorate() {
  local words
  case "\${COMP_WORDS[1]}" in
${cases.join('\n')}
  esac
  [ "$COMP_CWORD" -eq 1 ] && words='${commands.map(({ name }) => name).join(' ')}'
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _quorate quorate`;
}

function zsh(commands: readonly Completed[]): string {
  const names = commands.map(({ name, about }) => `    ${quoted(`${name}:${about}`)}`);
  const cases = commands.map(({ name, words }) => `    ${name}) compadd -- ${words.join(' ')} ;;`);
  return `#compdef quorate
_quorate() {
  local -a commands=(
${names.join('\n')}
  )
  if (( CURRENT == 2 )); then
    _describe command commands
    return
  fi
  case $words[2] in
${cases.join('\n')}
  esac
  _files
}
if [ "$funcstack[1]" = _quorate ]; then _quorate "$@"; else compdef _quorate quorate; fi`;
}

function fish(commands: readonly Completed[]): string {
  const lines = commands.flatMap(({ name, about, words }) => [
    `complete -c quorate -n __fish_use_subcommand -f -a ${name} -d ${quoted(about)}`,
    `complete -c quorate -n '__fish_seen_subcommand_from ${name}' -a '${words.join(' ')}'`,
  ]);
  return ['# completes quorate in fish', ...lines].join('\n');
}

/** Quoting that works in all three shells. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", '’')}'`;
}
