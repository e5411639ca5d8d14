/** The laboratory's entry point. The page is one file and needs no server or network. */
import { render } from 'preact';
import '../design/tokens.css';
import '../design/base.css';
import '../design/parts.css';
import '../design/frame.css';
import './design/picture.css';
import './design/views.css';
import { App } from './app.tsx';
import { begin } from './state/entrance.ts';

render(<App />, document.getElementById('app')!);
void begin();
