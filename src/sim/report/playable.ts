/**
 * Embeds a failed run's recording in the laboratory page for replay. The data is escaped so that
 * user commands cannot inject markup or scripts.
 */
import type { Recording } from '../../recording/recording.ts';
import { encodeRecording } from '../../recording/recording-text.ts';

/** Where the page takes a recording, once. */
const place = '<!--recording-->';

/** The page with the recording in it; undefined if that is no page for recordings. */
export function playablePage(player: string, recording: Recording): string | undefined {
  if (!player.includes(place)) return undefined;
  const json = encodeRecording(recording).replaceAll('<', '\\u003c');
  const element = `<script type="application/json" id="recording">${json}</script>`;
  // As a function: `$` means nothing then.
  return player.replace(place, () => element);
}
