/**
 * Runs a member of any release with the state machines of machines.mjs. Arguments: `CHECKOUT
 * VERSION OPTIONS`, where VERSION is the version of the `tickets` machine.
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { defineMachines, smallFiles } from './machines.mjs';

const [, , checkout = '', version, options = ''] = process.argv;
/** @type {typeof import('quorate')} */
const quorate = await import(pathToFileURL(path.join(checkout, 'dist/src/index.js')).href);
const member = await quorate.openMember({ ...smallFiles, ...JSON.parse(options) });
process.once('SIGTERM', () => void member.close());
void member.closed.then((error) => {
  if (error !== null) console.log(`ended ${error.code}`);
  process.exitCode = error === null ? 0 : 3;
});
const { memory, disk, tickets } = defineMachines(quorate);
const patient = { timeoutMs: 600_000 };
const book = await member.group('memory', memory, patient);
await member.group('disk', disk, patient);
if (version === '1') await member.group('tickets', tickets.first, patient);
else await member.group('tickets', tickets.second, patient);
await book.readIndex(patient);
console.log(`${member.id} serves now`);
