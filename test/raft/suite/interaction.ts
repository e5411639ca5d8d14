/**
 * Runs the Raft conformance scripts about whole clusters: one environment for a script, one command
 * at a time.
 */
import { CommandError } from './arguments.ts';
import { isExpectable, suiteCommands } from './commands.ts';
import { Environment } from './environment.ts';
import { ownCommands } from './own-commands.ts';
import { type Command, type Directive, parseCommand } from './script.ts';

export class InteractionScript {
  readonly environment = new Environment();

  /**
   * Runs a directive and returns its output. Lines below a command are further commands, except
   * below a configuration change, where they are its steps.
   * @throws CommandError if the script is invalid, or an assertion error from the core
   */
  run(directive: Directive): string {
    const { output } = this.environment;
    output.take();
    const below =
      directive.name === 'propose-conf-change' || directive.input === ''
        ? []
        : directive.input.split('\n').map((line, i) => parseCommand(line, directive.line + i + 1));
    for (const command of [directive, ...below]) {
      const failure = this.#runOne(command, directive.input);
      // Failures are printed at every log level. If the first command fails, the rest are skipped.
      if (failure === undefined) continue;
      if (output.quiet) return failure;
      output.write(failure);
      if (command === directive) break;
    }
    return output.take() || 'ok';
  }

  #runOne(command: Command, input: string): string | undefined {
    const handler = suiteCommands.get(command.name) ?? ownCommands.get(command.name);
    if (handler === undefined) throw new CommandError(`unknown command: ${command.name}`);
    try {
      handler(this.environment, command, input);
      return undefined;
    } catch (error) {
      if (isExpectable(error)) return error.message;
      throw error;
    }
  }
}
