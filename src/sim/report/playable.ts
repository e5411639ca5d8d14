/**
 * Embeds a failed run's recording in the laboratory page for replay. The data is escaped so that
 * user commands cannot inject markup or scripts.
 */
import type { Recording } from '../../recording/recording.ts';
import { encodeRecording } from '../../recording/recording-text.ts';

/** The placeholder for the recording, which occurs once in the page. */
const placeholder = '<!--recording-->';

/** Embeds a recording in the player page. Returns undefined if it has no placeholder. */
export function playablePage(player: string, recording: Recording): string | undefined {
  if (!player.includes(placeholder)) return undefined;
  const json = encodeRecording(recording).replaceAll('<', '\\u003c');
  const element = `<script type="application/json" id="recording">${json}</script>`;
  // A replacer function prevents `$` patterns from being expanded.
  return player.replace(placeholder, () => element);
}
