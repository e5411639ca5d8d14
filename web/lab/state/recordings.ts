/** Loads recordings that are embedded in the page, selected or dropped. */
import { signal } from '@preact/signals';
import { decodeRecording, recordingCharactersMax } from '../../../src/recording/recording-text.ts';
import { leave } from './laboratory.ts';
import { goTo, load, story } from './player.ts';

/** Why the last one could not be opened. */
export const problem = signal('');

/** Plays a recording, or says why that cannot be done and changes nothing. */
export function openRecording(text: string): boolean {
  try {
    const { events, ...head } = decodeRecording(text);
    leave();
    load(events, head);
    problem.value = '';
    // Before members speak there is nothing to see; of a failure one wants to see what led to it.
    const spoken = events.findIndex(({ type }) => type === 'sent' || type === 'heard');
    const violation = story.value.find(({ kind }) => kind === 'violation');
    goTo(Math.max(spoken, (violation?.event ?? 0) - leadingEvents));
    return true;
  } catch (error) {
    problem.value = error instanceof Error ? error.message : String(error);
    return false;
  }
}

/** How many events before a violation are played first. */
const leadingEvents = 400;

export async function openFile(file: File): Promise<void> {
  // A character has a byte at least: what is larger need not be read to be refused.
  const part = file.size > 4 * recordingCharactersMax ? file.slice(0, 1) : file;
  openRecording(part === file ? await file.text() : ' '.repeat(recordingCharactersMax + 1));
}

/** The recording that the page's own file holds, if there is one. */
export function embeddedRecording(): string | undefined {
  return document.getElementById('recording')?.textContent ?? undefined;
}
