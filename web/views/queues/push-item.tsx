/** The dialog that pushes a new item, or an edited copy of one. */
import { useState } from 'preact/hooks';
import type { ItemDetails } from '../../../src/console/queue-protocol.ts';
import { Choice } from '../../parts/basics.tsx';
import { Dialog } from '../../parts/dialog.tsx';
import { TextArea, TextField } from '../../parts/inputs.tsx';
import { Properties } from '../../parts/properties.tsx';
import { bytesOf } from '../../state/bytes.ts';
import { searchFieldsIn } from '../../state/item-search.ts';
import { goTo, route } from '../../state/route.ts';
import { call } from '../../state/server.ts';
import {
  editableText,
  formsOf,
  isJson,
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
  const isBinary = formsOf(before)[0] === 'bytes';
  // The store does not know a queue's format, so the operator chooses it.
  const forms = original
    ? valueForms.filter((each) => (each === 'bytes') === isBinary)
    : valueForms;
  const [form, setForm] = useState<ValueForm>(
    isBinary ? 'bytes' : !original || isJson(payload) ? 'json' : 'text',
  );
  const [typed, setTyped] = useState(() => editableText(before, form));
  // With an id of its own, pressing Push again after a lost response cannot add a second item.
  const [id, setId] = useState(
    () => `console-${crypto.getRandomValues(new Uint8Array(6)).toHex()}`,
  );
  const shownTenant = route.value.details.get('tenant') ?? '';
  const [tenant, setTenant] = useState(original?.tenant ?? shownTenant);
  const run = async (isOpen: () => boolean): Promise<void> => {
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
    if (!isOpen()) return;
    goTo('queues', {
      queue,
      id: id.trim(),
      ...(shownTenant && tenant && { tenant }),
      ...searchFieldsIn(),
    });
  };
  return (
    <Dialog title={text.pushTo(queue)} action={text.push} run={run}>
      <TextField label={text.itemId} value={id} change={setId} isCode required />
      {(hasTenants || shownTenant !== '') && (
        <TextField label={text.tenant} value={tenant} change={setTenant} isCode />
      )}
      {original && (
        <Properties
          values={{
            [text.copyOf]: original.id,
            [text.itemName]: name,
            [text.group]: group,
            [text.codeVersion]: version,
            [text.priority]: priority || undefined,
          }}
        />
      )}
      <Choice
        label={text.shownAs}
        options={forms.map((each) => [each, text.forms[each]] as const)}
        chosen={form}
        choose={setForm}
      />
      <p class="soft small">{text.formatHint}</p>
      <TextArea label={text.payload} value={typed} change={setTyped} rows={8} />
    </Dialog>
  );
}
