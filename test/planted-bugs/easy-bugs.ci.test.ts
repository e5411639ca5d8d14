/** The program that hunts a single bug reports its seed and the violated rule. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { v8Flags } from '../processes/v8-flags.ts';
import type { Hunt } from './hunt.ts';

it.each(['commit with a minority', 'apply a command twice', 'forget to persist the vote'])(
  'the simulator finds the injected bug "%s"',
  (name) => {
    const hunt = fileURLToPath(new URL('../../dist/test/planted-bugs/hunt.js', import.meta.url));
    const { stdout } = spawnSync(process.execPath, [...v8Flags, hunt, name], {
      encoding: 'utf8',
    });
    const { seed, rule } = JSON.parse(stdout) as Hunt;
    expect(seed).toBeGreaterThan(0);
    expect(rule).toMatch(/./);
  },
);
