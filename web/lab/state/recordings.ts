/** Loads recordings that are embedded in the page, selected or dropped. */
import { signal } from '@preact/signals';
import { decodeRecording, recordingCharactersMax } from '../../../src/recording/recording-text.ts';
import { leave } from './laboratory.ts';
import { goTo, load, story } from './player.ts';

/** Why the last recording could not be opened. */
export const problem = signal('');

/** Opens a recording. If it is invalid, sets `problem` and leaves playback unchanged. */
export function openRecording(text: string): boolean {
  try {
    const { events, ...head } = decodeRecording(text);
    leave();
    load(events, head);
    problem.value = '';
    // Start at the first message or, for a failed run, shortly before the violation.
    const firstMessage = events.findIndex(({ type }) => type === 'sent' || type === 'heard');
    const violation = story.value.find(({ kind }) => kind === 'violation');
    goTo(Math.max(firstMessage, (violation?.event ?? 0) - eventsBeforeViolation));
    return true;
  } catch (error) {
    problem.value = error instanceof Error ? error.message : String(error);
    return false;
  }
}

/** How many events before a violation are played first. */
const eventsBeforeViolation = 400;

export async function openFile(file: File): Promise<void> {
  // A character takes at most four bytes, so a larger file is rejected without being read.
  const part = file.size > 4 * recordingCharactersMax ? file.slice(0, 1) : file;
  openRecording(part === file ? await file.text() : ' '.repeat(recordingCharactersMax + 1));
}

/** The recording embedded in the page's HTML, if any. */
export function embeddedRecording(): string | undefined {
  return document.getElementById('recording')?.textContent ?? undefined;
}
