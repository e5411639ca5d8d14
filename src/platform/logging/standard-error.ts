/**
 * Writes logs to stderr without crashing on a full disk, closed terminal or broken pipe. Failed
 * lines are dropped, and logging resumes when writes succeed again.
 */
import fs from 'node:fs';

const file = 2;
/** Undefined before the first line. */
let isStream: boolean | undefined;
/** The last line was written in part: the next one begins a line of its own. */
let isCut = false;

/** Writes a line with its line feed, as far as that is possible. */
export function writeToStandardError(line: string): void {
  if (isStream === undefined) {
    const facts = fs.fstatSync(file);
    // `isTTY` is true or missing, whatever its type says.
    isStream = facts.isFIFO() || facts.isSocket() || Boolean(process.stderr.isTTY);
    process.stderr.on('error', () => {});
  }
  // Node's way to a file writes nothing any more after its first failure.
  if (isStream) process.stderr.write(line);
  else writeToFile(line);
}

function writeToFile(line: string): void {
  const bytes = Buffer.from(isCut ? `\n${line}` : line);
  try {
    isCut = fs.writeSync(file, bytes) < bytes.length;
  } catch {
    // There will be another line.
  }
}
