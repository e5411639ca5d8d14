/** Runs two commands on a single member of any release. Arguments: `CHECKOUT OPTIONS`. */
import path from 'node:path';
import { pathToFileURL } from 'node:url';

const [, , checkout = '', options = ''] = process.argv;
/** @type {typeof import('quorate')} */
const quorate = await import(pathToFileURL(path.join(checkout, 'dist/src/index.js')).href);
const member = await quorate.openMember(JSON.parse(options));
const counter = quorate.machine({
  state: { n: 0 },
  commands: { inc: (state) => ++state.n, ping() {} },
});
const { commands } = await member.group('counter', counter);
await commands.ping();
await commands.inc();
await member.close();
