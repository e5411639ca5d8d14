/** Compares a stopped member's logs with the ends of other copies of them. */
import {
  catalogue,
  type DirectoryPorts,
  entriesFrom,
  type OpenDirectory,
  openDirectory,
} from '../backup/stopped-directory.ts';
import { commandSum, type Track } from './segment.ts';

/** The last entry of a copy, described as exactly as that copy can. */
export interface LogEnd extends Partial<Pick<Track, 'commandIndex' | 'commandSum'>> {
  readonly name: string;
  readonly index: number;
  readonly term?: number | undefined;
}

/** Whether the directory has everything up to these ends. */
export async function directoryReaches(
  ports: DirectoryPorts,
  ends: readonly LogEnd[],
): Promise<boolean> {
  const directory = await openDirectory(ports);
  try {
    const ids = new Map((await catalogue(directory)).map(({ name, id }) => [name, id]));
    for (const end of ends) {
      const id = ids.get(end.name);
      if (id === undefined || !(await groupReaches(directory, id, end))) return false;
    }
    return true;
  } finally {
    await directory.release();
  }
}

async function groupReaches(directory: OpenDirectory, id: number, end: LogEnd): Promise<boolean> {
  const { index, term, commandIndex = 0 } = end;
  const log = directory.log.group(id);
  if (log === undefined || log.lastIndex() < index)
    return (directory.found.newest.get(id)?.metadata.index ?? 0) >= index;
  if (index <= log.base.index) return true;
  if (term !== undefined && log.term(index) !== term) return false;
  if (!end.commandSum || commandIndex <= log.base.index) return true;
  // Each start of a volume snapshot uses terms and indexes again, so only the content is proof.
  const { value: command } = await entriesFrom(directory.session, log, commandIndex - 1).next();
  return command !== undefined && commandSum(command) === end.commandSum;
}
