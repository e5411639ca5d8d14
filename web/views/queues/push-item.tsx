/** The dialog that pushes a new item, or an edited copy of one. */
import { useState } from 'preact/hooks';
import type { ItemDetails } from '../../../src/console/queue-protocol.ts';
import { Choice } from '../../parts/basics.tsx';
import { Dialog } from '../../parts/dialog.tsx';
import { TextArea, TextField } from '../../parts/inputs.tsx';
import { Properties } from '../../parts/properties.tsx';
import { bytesOf } from '../../state/bytes.ts';
import { goTo } from '../../state/route.ts';
import { call } from '../../state/server.ts';
import {
  editableText,
  formsOf,
  typedValue,
  type ValueForm,
  valueForms,
} from '../../state/value-forms.ts';
import { words } from '../../words/words.ts';

/** @param original the item to copy, with its whole payload */
export function PushItem({
  queue,
  original,
  hasTenants = original?.tenant !== undefined,
}: {
  readonly queue: string;
  readonly hasTenants?: boolean;
  readonly original?: ItemDetails;
}) {
  const text = words.value;
  const { payload = '', encoding, name, group, version, priority } = original ?? {};
  const [before] = useState(() =>
    encoding === 'base64' ? bytesOf(payload) : new TextEncoder().encode(payload),
  );
  const [form, setForm] = useState<ValueForm>(original ? formsOf(before)[0]! : 'json');
  const [typed, setTyped] = useState(() => editableText(before, form));
  // With an id of its own, pressing Push again after a lost response cannot add a second item.
  const [id, setId] = useState(
    () => `console-${crypto.getRandomValues(new Uint8Array(6)).toHex()}`,
  );
  const [tenant, setTenant] = useState(original?.tenant ?? '');
  const run = async (): Promise<void> => {
    const payload = typedValue(typed, form, before).toBase64();
    await call('push-item', {
      queue,
      id: id.trim(),
      payload,
      name,
      tenant: tenant || undefined,
      group,
      version,
      priority: priority || undefined,
    });
    goTo('queues', { queue, id: id.trim() });
  };
  return (
    <Dialog title={text.pushTo(queue)} action={text.push} run={run}>
      <TextField label={text.itemId} value={id} change={setId} isCode required />
      {hasTenants && <TextField label={text.tenant} value={tenant} change={setTenant} isCode />}
      {original ? (
        <Properties
          values={{
            [text.copyOf]: original.id,
            [text.itemName]: name,
            [text.group]: group,
            [text.codeVersion]: version,
            [text.priority]: priority || undefined,
          }}
        />
      ) : (
        <Choice
          label={text.shownAs}
          options={valueForms.map((each) => [each, text.forms[each]] as const)}
          chosen={form}
          choose={setForm}
        />
      )}
      <TextArea label={text.payload} value={typed} change={setTyped} rows={8} />
    </Dialog>
  );
}
