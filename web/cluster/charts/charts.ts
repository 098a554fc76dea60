/**
 * The Statecharts view: embeds the inspector (`mesozoo inspect --serve`) in an iframe, fed by the
 * connected master.
 */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { type Embedder, reconnectEvent } from '../../live/embedder.ts';
import { livePath } from '../../model/relay-protocol.ts';
import { html } from '../../ui/html.ts';
import { connectionEpoch, getConnectedHost, getSocketTarget, session } from '../api/connection.ts';
import { currentUser, hasPermission, leaderlessSinceMs } from '../api/permissions.ts';
import { buildHref, navigate, route } from '../navigation/route.ts';

const embedder: Embedder = {
  getTarget: () => getSocketTarget(livePath),
  getHash: () => `#${new URLSearchParams(route.peek().query)}`,
  setHash(hash, options) {
    const query = Object.fromEntries(new URLSearchParams(hash.slice(1)));
    if (route.peek().view === 'charts') navigate(buildHref('charts', '', query), options);
  },
};

export function Charts(): VNode {
  // Charts that are open stay open in an outage.
  const isConfirmed = useRef(false);
  const isLeaderless = leaderlessSinceMs.value !== undefined;
  isConfirmed.current ||=
    session.value?.owner === LOCAL_USER || (currentUser.value !== undefined && !isLeaderless);
  if (isConfirmed.current && hasPermission('operate')) return html`<${Frame} />`;
  const text = isConfirmed.current
    ? 'Only operators may view the statecharts, because they reveal the tasks of all users.'
    : isLeaderless
      ? 'The statecharts will open once a leading master has confirmed that you are an operator.'
      : 'Loading …';
  return html`<p class="panel empty">${text}</p>`;
}

function Frame(): VNode {
  const frame = useRef<HTMLIFrameElement & { embedder?: Embedder }>(null);
  const [isMissing, setMissing] = useState(false);
  const notify = (type: string) =>
    void frame.current?.contentDocument?.defaultView?.dispatchEvent(new Event(type));
  useEffect(() => notify('hashchange'), [route.value]);
  useEffect(() => notify(reconnectEvent), [connectionEpoch.value]);
  // The inspector's files are several megabytes, so they load on demand, and only from the master
  // that served this page.
  if (isMissing)
    return html`<p class="panel empty">
      The master that served this page is unreachable.${' '}
      <a href=${`//${getConnectedHost()}/${buildHref('charts', '', route.value.query)}`}>Open the statecharts at ${getConnectedHost()}</a>
    </p>`;
  const onLoad = () => {
    if (frame.current!.contentDocument === null) setMissing(true);
    else frame.current!.focus();
  };
  return html`<iframe
    class="charts" title="Statecharts" src="/web/" onLoad=${onLoad}
    ref=${(element: typeof frame.current) => {
      frame.current = element && Object.assign(element, { embedder });
    }}
  ></iframe>`;
}
