/**
 * The conformance suite on the command line:
 *
 *     npm run raft-suite -- [--rewrite] PATH...
 *
 * runs every given file, and every `.txt` file below the given folders. It prints a diff for each
 * failed directive, and ends with `N passed, N failed`, counting scripts. With `--rewrite` it
 * writes the actual output into the scripts instead, for you to review.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { scriptsIn } from './find-scripts.ts';
import { rewriteScript, runScript } from './run-script.ts';

/** Leaves a script unchanged if it cannot run to its end. Running it again shows the reason. */
function rewriteInPlace(script: string, text: string): void {
  try {
    writeFileSync(script, rewriteScript(script, text));
  } catch (error) {
    console.log(`not rewritten: ${script}: ${error instanceof Error ? error.message : error}`);
  }
}

function main(words: readonly string[]): number {
  const rewrite = words.includes('--rewrite');
  const paths = words.filter((word) => word !== '--rewrite');
  let passed = 0;
  let failed = 0;
  let scripts: string[] = [];
  try {
    scripts = paths.flatMap(scriptsIn);
  } catch (error) {
    console.log(error instanceof Error ? error.message : String(error));
  }
  if (scripts.length === 0) console.log('no scripts found; usage: raft-suite [--rewrite] PATH...');
  for (const script of scripts) {
    const text = readFileSync(script, 'utf8');
    if (rewrite) rewriteInPlace(script, text);
    const { kind, directives, failures } = runScript(
      script,
      rewrite ? readFileSync(script, 'utf8') : text,
    );
    if (failures.length === 0) {
      passed++;
      console.log(`ok    ${script} (${kind}, ${directives} directives)`);
      continue;
    }
    failed++;
    console.log(`FAIL  ${script} (${kind}, ${failures.length} of ${directives} directives)`);
    for (const { line, command, report } of failures) {
      console.log(`\n  ${script}:${line} ${command}`);
      for (const text of report) console.log(`    ${text}`);
    }
    console.log('');
  }
  console.log(`${passed} passed, ${failed} failed`);
  return failed > 0 || passed === 0 ? 1 : 0;
}

process.exitCode = main(process.argv.slice(2));
