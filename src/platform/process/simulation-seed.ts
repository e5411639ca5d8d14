/** `QUORATE_SEED`, which repeats one seed of a simulation. */
import { ownCommand } from './own-command.ts';

/** Restricts the run to `QUORATE_SEED`, if it is set. */
export function seeded<Options extends object>(options: Options): Options {
  const asked = process.env.QUORATE_SEED;
  return asked === undefined ? options : { ...options, seed: Number(asked), seeds: 1 };
}

/** The command that reproduces a seed. */
export function replay(seed: number): string {
  return `QUORATE_SEED=${seed} ${ownCommand()}`;
}
