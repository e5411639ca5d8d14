/** The dialog that creates a key. */
import { useState } from 'preact/hooks';
import type { EditResult } from '../../src/console/protocol.ts';
import { Dialog } from '../parts/dialog.tsx';
import { TextArea, useKeyField } from '../parts/inputs.tsx';
import { base64OfText, lineOf } from '../state/bytes.ts';
import { goTo, route } from '../state/route.ts';
import { call } from '../state/server.ts';
import { words } from '../words/words.ts';

export function NewKey() {
  const text = words.value;
  const selectedKey = route.value.details.get('key') ?? '';
  const initial = selectedKey.slice(0, selectedKey.lastIndexOf('/') + 1);
  const [key, keyField] = useKeyField(text.key, { initial });
  const [value, setValue] = useState('');
  const run = async (isOpen: () => boolean): Promise<void> => {
    const fields = { key: key.toBase64(), value: base64OfText(value), modRevision: 0 };
    const result = await call<EditResult>('put', fields);
    if (!result.done) throw new Error(text.keyExists);
    if (isOpen()) goTo('keys', { key: lineOf(key) });
  };
  return (
    <Dialog title={text.newKey} action={text.create} run={run}>
      {keyField}
      <TextArea label={text.value} value={value} change={setValue} rows={6} />
    </Dialog>
  );
}
