/**
 * Entry point of the cluster's web UI. All views load up front, because the master that serves them
 * may fail at any time.
 */
import { effect } from '@preact/signals';
import { render } from 'preact';
import { html } from '../ui/html.ts';
import { applyTheme } from '../ui/theme.ts';
import { pollSearchTerms } from './api/calls.ts';
import { connect, session } from './api/connection.ts';
import { consumeLoginFromUrl } from './api/credentials.ts';
import { pollLeader } from './api/permissions.ts';
import { pollQuorum } from './api/quorum.ts';
import { startClock } from './components/time.ts';
import { listenToKeys } from './navigation/keys.ts';
import { claimRoute, route, trackRoute } from './navigation/route.ts';
import { App } from './shell/app.ts';

applyTheme();
consumeLoginFromUrl();
addEventListener('hashchange', () => consumeLoginFromUrl() && connect());
trackRoute();
effect(() => {
  route.value;
  if (session.value !== undefined) claimRoute(session.value.owner);
});
connect();
pollLeader();
pollQuorum();
pollSearchTerms();
startClock();
listenToKeys();
render(html`<${App} />`, document.getElementById('page')!);
