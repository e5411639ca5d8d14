/** The laboratory's shell, including the controls that open recordings. */
import { useState } from 'preact/hooks';
import { AppearanceChoices } from '../parts/appearance.tsx';
import { Notice } from '../parts/basics.tsx';
import { Mark } from '../parts/mark.tsx';
import { ringMax } from './geometry.ts';
import { session } from './state/laboratory.ts';
import { head, moment } from './state/player.ts';
import { openFile, problem } from './state/recordings.ts';
import { activeTour } from './state/tour.ts';
import { Actions } from './views/actions.tsx';
import { Commands } from './views/commands.tsx';
import { Field } from './views/field.tsx';
import { Logs } from './views/logs.tsx';
import { Picture } from './views/picture.tsx';
import { SessionBar } from './views/session.tsx';
import { Story } from './views/story.tsx';
import { Tours } from './views/tours.tsx';
import { Transport } from './views/transport.tsx';
import { words } from './words/words.ts';

export function App() {
  const text = words.value;
  const [isDraggingOver, setDraggingOver] = useState(false);
  const isField = moment.value.members.size > ringMax;
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: a button offers the same action to keyboard users.
    <div
      class={isDraggingOver ? 'laboratory dropping' : 'laboratory'}
      data-drop={text.dropHere}
      onDragOver={(event) => {
        event.preventDefault();
        setDraggingOver(true);
      }}
      onDragLeave={() => setDraggingOver(false)}
      onDrop={(event) => {
        event.preventDefault();
        setDraggingOver(false);
        const file = event.dataTransfer?.files[0];
        if (file !== undefined) void openFile(file);
      }}
    >
      <header class="top">
        <span class="name">
          <Mark />
          {text.laboratory}
        </span>
        <div class="settings">
          <OpenButton />
          <AppearanceChoices text={text} />
        </div>
      </header>
      <main>
        {problem.value !== '' && <Problem />}
        <Heading />
        <SessionBar />
        <div class="bench">
          {session.value !== undefined && (
            <div class={activeTour.value === undefined ? 'guide offered' : 'guide'}>
              <Tours />
            </div>
          )}
          <div class="stack main-side">
            <div>
              {isField ? <Field /> : <Picture />}
              <Actions />
              <Transport />
            </div>
            {!isField && <Logs />}
          </div>
          <div class="stack other-side">
            {!isField && <Commands />}
            <Story />
          </div>
        </div>
      </main>
    </div>
  );
}

function Problem() {
  const text = words.value;
  const close = (): void => {
    problem.value = '';
  };
  return (
    <Notice kind="bad">
      <span>{text.failed(problem.value)}</span>
      <button type="button" class="button" onClick={close}>
        {text.close}
      </button>
    </Notice>
  );
}

function Heading() {
  const text = words.value;
  if (head.value === undefined) return null;
  const { title, repeat, omitted = 0 } = head.value;
  return (
    <div class="heading">
      <h1>{title}</h1>
      {repeat !== undefined && (
        <p class="small">
          <span class="soft">{text.repeat}: </span>
          <code>{repeat}</code>
        </p>
      )}
      {omitted > 0 && <p class="small soft">{text.omitted(String(omitted))}</p>}
    </div>
  );
}

function OpenButton() {
  return (
    <label class="button open-file">
      {words.value.open}
      <input
        type="file"
        accept=".json,application/json"
        class="unseen"
        onChange={(event) => {
          const file = event.currentTarget.files?.[0];
          event.currentTarget.value = '';
          if (file !== undefined) void openFile(file);
        }}
      />
    </label>
  );
}
