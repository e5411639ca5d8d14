/** `npm run demo [-- --port N]`: installs and builds if needed, then runs the shop in examples/shop. */
import { parseArgs } from 'node:util';
import { setUpOrExit } from './set-up.mjs';

try {
  const { port, help } = parseArgs({
    options: { port: { type: 'string' }, help: { type: 'boolean' } },
  }).values;
  if (help)
    console.log('npm run demo [-- --port N]  runs a shop on three instances (default port: 3000)');
  else {
    await setUpOrExit();
    // Imported late: it needs packages that a fresh clone has only just installed.
    const { runDemo } = await import('./demo/run.mjs');
    await runDemo(port);
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
