/** The line at the top, and the one below it that says when what is shown is not of now. */
import type { VNode } from 'preact';
import { classes, html } from '../../view/html.ts';
import { Icon } from '../../view/icons.ts';
import { nextTheme, theme } from '../../view/theme.ts';
import { connect, connectedHost, linkState, session } from '../link/link.ts';
import { leaderlessSinceMs } from '../link/rights.ts';
import { Clock, nowMs } from '../parts/time.ts';
import { address, hrefOf } from './address.ts';
import { dialog } from './dialogs.ts';
import { navigation } from './views.ts';

const linkWords = { connecting: 'Connecting', live: 'Live', lost: 'Lost', stranger: 'Locked' };

export function Top(): VNode {
  const { view } = address.value;
  const { is } = linkState.value;
  const known = is === 'stranger' ? undefined : session.value;
  return html`<header class="top">
    <a class="brand" href="#/now"><img src="/web/icon.svg" alt="" width="20" height="20" />mesozoo</a>
    ${known && html`<span class="cluster">${known.cluster}</span>`}
    <nav aria-label="Views">
      ${navigation.map(
        ([name, title, ...others]) =>
          html`<a href=${hrefOf(name)} aria-current=${[name, ...others].includes(view) ? 'page' : undefined}>${title}</a>`,
      )}
    </nav>
    <span class="space"></span>
    <button class="goto" onClick=${() => dialog.show('go')}>
      <span>Go to task, agent, role</span><kbd>g</kbd>
    </button>
    <a class="button main" href="#/submit">Submit</a>
    <span class=${`heard is-${is}`} title=${known && `Through ${known.masterId} at ${connectedHost()}`}>
      ${linkWords[is]}
    </span>
    <button class="icon-button wide" aria-label=${`Colours: ${theme.value}. Change.`} title=${`Colours: ${theme.value} (t)`} onClick=${nextTheme}>
      <${Icon} name=${theme.value} />
    </button>
    <button class="who" title="Who you are, colours and keys (?)" onClick=${() => dialog.show('help')}>
      ${known?.owner ?? 'Keys'}
    </button>
  </header>`;
}

export function Notice(): VNode {
  const link = linkState.value;
  const sinceMs = link.is === 'live' ? leaderlessSinceMs.value : undefined;
  const isLost = link.is === 'lost';
  return html`<div class=${classes({ notice: isLost || sinceMs !== undefined, bad: isLost })}>
    <span role="status">
      ${
        isLost &&
        html`<strong>Connection lost since <${Clock} atMs=${link.sinceMs} seconds />.</strong>${' '}
          What you see is from then.`
      }
      ${
        sinceMs !== undefined &&
        html`<strong>No master leads since <${Clock} atMs=${sinceMs} seconds />.</strong>${' '}
          Tasks that run go on. Nothing can be started or changed until one does.`
      }
    </span>
    ${
      isLost &&
      html`<${Retry} atMs=${link.retryAtMs} /><button class="link" onClick=${connect}>Try now</button>`
    }
  </div>`;
}

function Retry({ atMs }: { atMs: number }): VNode {
  nowMs.value;
  const seconds = Math.ceil((atMs - Date.now()) / 1000);
  return html`<span>${seconds <= 1 ? 'Trying again …' : `Trying again in ${seconds} s.`}</span>`;
}
