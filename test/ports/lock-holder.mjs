// Locks the given directory, reports the result, and waits to be killed. With a count as the second
// argument, it instead locks and releases that many times. While holding the lock, it checks that
// no other process holds it, and appends a byte to the file `turns`.
import fs from 'node:fs';

const [directory, turns] = process.argv.slice(2);
const built = new URL('../../dist/src/platform/files/node-disk.js', import.meta.url);
const { NodeDisk } = await import(built.href);
const disk = new NodeDisk(directory);
const lock = () => new Promise((resolve) => disk.lock('', resolve));

if (turns === undefined) {
  const answer = await lock();
  console.log('release' in answer ? 'locked' : answer.code);
  setInterval(() => {}, 1_000);
} else {
  for (let turn = 0; turn < Number(turns);) {
    const answer = await lock();
    if (!('release' in answer)) continue;
    fs.mkdirSync(`${directory}/inside`); // fails when another is inside
    fs.appendFileSync(`${directory}/turns`, '.');
    await new Promise((resolve) => setImmediate(resolve));
    fs.rmdirSync(`${directory}/inside`);
    turn++;
    // In the last round, keep the lock and die with it, as a killed process does.
    if (turn < Number(turns)) await new Promise((resolve) => answer.release(resolve));
  }
  process.kill(process.pid, 'SIGKILL');
}
