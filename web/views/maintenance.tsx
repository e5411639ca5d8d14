/** Maintenance actions: snapshot download and compaction. */
import { useState } from 'preact/hooks';
import { DialogButton } from '../parts/action.tsx';
import { Dialog } from '../parts/dialog.tsx';
import { TextField } from '../parts/inputs.tsx';
import { showToast } from '../parts/toast.tsx';
import { reports, update } from '../state/live.ts';
import { call, request } from '../state/server.ts';
import { session } from '../state/session.ts';
import { problemText } from '../words/problems.ts';
import { words } from '../words/words.ts';

export function MaintenanceTools() {
  const text = words.value;
  const [isSaving, setSaving] = useState(false);
  const save = async (): Promise<void> => {
    setSaving(true);
    try {
      const response = await request('snapshot');
      download(await response.blob(), `quorate-${session.value?.cluster}-${fileDate()}.db`);
    } catch (error) {
      showToast(problemText(error));
    }
    setSaving(false);
  };
  return (
    <>
      <button type="button" class="button" disabled={isSaving} onClick={() => void save()}>
        {isSaving ? text.loading : text.takeSnapshot}
      </button>
      <DialogButton label={text.compact}>
        <Compact />
      </DialogButton>
    </>
  );
}

function Compact() {
  const text = words.value;
  const latest = reports.value.get(update.value?.self ?? 0)?.store?.revision ?? 0;
  const [typed, setTyped] = useState(String(latest));
  const run = async (): Promise<void> => {
    if (!/^\d+$/.test(typed)) throw new Error(text.noRevision);
    await call('compact', { revision: Number(typed) });
  };
  return (
    <Dialog title={text.compactConfirm} action={text.compact} isDangerous run={run}>
      <p>{text.compactHint}</p>
      <TextField label={text.upToRevision} value={typed} change={setTyped} required />
    </Dialog>
  );
}

function download(content: Blob, name: string): void {
  const url = URL.createObjectURL(content);
  const link = document.createElement('a');
  link.href = url;
  link.download = name;
  link.click();
  URL.revokeObjectURL(url);
}

/** The current UTC time for a file name, such as 2026-12-18-0607. */
function fileDate(): string {
  return new Date().toISOString().slice(0, 16).replace('T', '-').replace(':', '');
}
