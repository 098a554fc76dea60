/** Entry point of the statechart inspector: actor list, live charts, event log and timeline. */
import { render } from 'preact';
import { App } from './inspector/app.ts';
import { getElk } from './inspector/chart/layouts.ts';
import { listenToKeys } from './inspector/keyboard.ts';
import { trackAddress } from './live/address.ts';
import { start } from './live/store.ts';
import { html } from './ui/html.ts';
import { applyTheme } from './ui/theme.ts';

applyTheme();
getElk();
trackAddress();
start();
listenToKeys();
render(html`<${App} />`, document.getElementById('page')!);
