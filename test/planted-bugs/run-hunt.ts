/**
 * A bug must be planted before any module loads, so the search for each bug runs in its own process
 * and reports JSON.
 */
import { spawn } from 'node:child_process';
import { v8Flags } from '../processes/v8-flags.ts';

/** @param args the script's arguments, starting with the bug's name */
export function runHunt<Answer>(script: string, args: readonly string[]): Promise<Answer> {
  const stdio = ['ignore', 'pipe', 'inherit'] as const;
  const child = spawn(process.execPath, [...v8Flags, script, ...args], { stdio: [...stdio] });
  let text = '';
  child.stdout!.setEncoding('utf8').on('data', (piece: string) => {
    text += piece;
  });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code) => {
      if (code === 0) resolve(JSON.parse(text) as Answer);
      else reject(new Error(`${script} ${args.join(' ')} has failed`));
    });
  });
}
