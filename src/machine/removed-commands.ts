/** Release 0.1 skipped a logged command that the machine no longer defined, so its logs replay that way. */
import type { WarningLogger } from '../base/warnings.ts';

/** Returns a function that decides whether to skip such a command, and warns once for each. */
export function commandSkipper(
  group: string,
  logger?: WarningLogger,
  isLegacy?: () => boolean,
): (command: string) => boolean {
  const skipped = new Set<string>();
  return (command) => {
    if (skipped.size === 0 && isLegacy?.() !== true) return false;
    if (!skipped.has(command))
      logger?.warn(
        { group, command },
        `the log contains the command \`${command}\`, which the machine no longer defines. It is ` +
          'skipped, as in Quorate 0.1. If it changed the state, restore the command and restart',
      );
    skipped.add(command);
    return true;
  };
}
