/** The console's entry point. */
import { render } from 'preact';
import './design/tokens.css';
import './design/base.css';
import './design/parts.css';
import './design/frame.css';
import './design/views.css';
import './design/queues.css';
import { App } from './app.tsx';
import { keepUpdated } from './state/live.ts';
import { endSessions } from './state/session.ts';

render(<App />, document.getElementById('app')!);
keepUpdated();
void endSessions();
