/** Controls that start a new run and share a link to it. */
import { useState } from 'preact/hooks';
import { Choice } from '../../parts/basics.tsx';
import { showToast, Toast } from '../../parts/toast.tsx';
import { ringMax } from '../geometry.ts';
import { enter, isBusy, linkHere, session } from '../state/laboratory.ts';
import { words } from '../words/words.ts';

/** Cluster sizes to choose from. The small ones simulate Raft, and 100 simulates gossip. */
const sizes = ['3', '4', '5', '6', '7', '100'] as const;
const seedMax = 1_000_000;

export function SessionBar() {
  const text = words.value;
  const [link, setLink] = useState('');
  const now = session.value;
  if (now === undefined) return null;
  const startRun = (members: number): void => {
    const kind = members > ringMax ? 'gossip' : 'raft';
    void enter({ kind, members, seed: Math.floor(Math.random() * seedMax), actions: [] });
  };
  const copy = async (): Promise<void> => {
    const url = linkHere();
    try {
      await navigator.clipboard.writeText(url);
      showToast(text.copied);
    } catch {
      // Clipboard access can be denied, as on `file:` pages, so show the link instead.
      setLink(url);
    }
  };
  return (
    <div class="session">
      <span class="soft">{text.members}</span>
      <Choice
        label={text.members}
        options={sizes.map((size) => [size, size] as const)}
        chosen={String(now.members) as (typeof sizes)[number]}
        choose={(size) => startRun(Number(size))}
      />
      <button type="button" class="button" onClick={() => startRun(now.members)}>
        {text.newRun}
      </button>
      <button type="button" class="button" disabled={isBusy.value} onClick={() => void copy()}>
        {text.copyLink}
      </button>
      {link !== '' && (
        <input
          class="input code"
          readOnly
          aria-label={text.linkHere}
          value={link}
          ref={(field) => field?.select()}
          onBlur={() => setLink('')}
        />
      )}
      <Toast />
    </div>
  );
}
