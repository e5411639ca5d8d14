/**
 * `npm run lab [-- RECORDING]`: sets up the checkout and serves the laboratory, a web page that
 * simulates a cluster, until Ctrl-C. The page can replay a recording, such as one from a failed
 * simulation.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join, resolve } from 'node:path';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

const [argument] = process.argv.slice(2);
const recording = argument && resolve(process.env.INIT_CWD ?? process.cwd(), argument);
if (recording && !existsSync(recording)) {
  console.error(`${argument} is not there. npm run lab [-- RECORDING] opens the laboratory.`);
  process.exit(1);
}
await setUpOrExit();

const file = join(root, 'dist', 'console', 'lab.html');
const page = withRecording(readFileSync(file, 'utf8'));
const server = createServer((request, response) => {
  const isPage = request.url === '/';
  response.writeHead(isPage ? 200 : 404, {
    'content-type': isPage ? 'text/html; charset=utf-8' : 'text/plain',
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    'cross-origin-resource-policy': 'same-origin',
    'content-security-policy': "frame-ancestors 'none'",
  });
  response.end(isPage ? page : 'not found\n');
});
server.listen(0, '127.0.0.1', () => {
  const address = /** @type {import('node:net').AddressInfo} */ (server.address());
  console.log(`The laboratory: http://127.0.0.1:${address.port}/`);
  console.log(`It is one file, which also opens by itself: ${file}`);
  console.log('Ctrl-C ends this.');
});
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => {
    server.close();
    server.closeAllConnections();
  });
}

/** @param {string} html */
function withRecording(html) {
  if (!recording) return html;
  // Escape `<`, the only character that could close the script element.
  const json = readFileSync(recording, 'utf8').replaceAll('<', '\\u003c');
  const element = `<script type="application/json" id="recording">${json}</script>`;
  return html.replace('<!--recording-->', () => element);
}
