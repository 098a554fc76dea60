/** The cluster's page. All of it is loaded at once: the master that has served it may be gone a moment later. */
import { render } from 'preact';
import { html } from '../view/html.ts';
import { applyTheme } from '../view/theme.ts';
import { followAddress } from './frame/address.ts';
import { App } from './frame/app.ts';
import { listenToKeys } from './frame/keys.ts';
import { takeLoginFromAddress } from './link/credentials.ts';
import { connect } from './link/link.ts';
import { followLeader } from './link/rights.ts';
import { startClock } from './parts/time.ts';

applyTheme();
takeLoginFromAddress();
addEventListener('hashchange', () => takeLoginFromAddress() && connect());
followAddress();
connect();
followLeader();
startClock();
listenToKeys();
render(html`<${App} />`, document.getElementById('page')!);
