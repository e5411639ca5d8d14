/**
 * Writes logs to stderr without crashing on a full disk, closed terminal or broken pipe. Failed
 * lines are dropped, and logging resumes when writes succeed again.
 */
import fs from 'node:fs';

const file = 2;
/**
 * Whether stderr is a pipe, socket or terminal, rather than a file. Undefined before the first
 * line.
 */
let isStream: boolean | undefined;
/** True after a partial write, so that the next line starts with a newline. */
let isCut = false;

/** Writes a line that includes its newline, on a best-effort basis. */
export function writeToStandardError(line: string): void {
  if (isStream === undefined) {
    const stats = fs.fstatSync(file);
    // `isTTY` is true or missing, whatever its type says.
    isStream = stats.isFIFO() || stats.isSocket() || Boolean(process.stderr.isTTY);
    process.stderr.on('error', () => {});
  }
  // Node's stream for a file stops writing permanently after its first failure.
  if (isStream) process.stderr.write(line);
  else writeToFile(line);
}

function writeToFile(line: string): void {
  const bytes = Buffer.from(isCut ? `\n${line}` : line);
  try {
    isCut = fs.writeSync(file, bytes) < bytes.length;
  } catch {
    // Drop this line. The next write may succeed.
  }
}
