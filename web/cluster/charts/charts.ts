/** The statecharts: the page of `mesozoo inspect --serve`, in a frame, fed by the master that is connected. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Around } from '../../live/around.ts';
import { readAddress, writeAddress } from '../../model/address.ts';
import { livePath } from '../../model/link-wire.ts';
import { html } from '../../view/html.ts';
import { address, chartsHref, go, hrefOf } from '../frame/address.ts';
import { connectedHost, linkEpoch, wayTo } from '../link/link.ts';
import { knownRights, may } from '../link/rights.ts';

const around: Around = {
  way: () => wayTo(livePath),
  opened: (sessionIds) => go(chartsHref(...sessionIds), { replace: true }),
};

export function Charts(): VNode {
  if (may('operate')) return html`<${Frame} />`;
  if (knownRights.value === undefined) return html`<p class="panel empty">Loading …</p>`;
  return html`<p class="panel empty">
    Only operators may see the statecharts: they show the tasks of everybody.
  </p>`;
}

function Frame(): VNode {
  const { open = '' } = address.value.query;
  const hash = writeAddress(readAddress(new URLSearchParams({ open }).toString()));
  const [first] = useState(hash);
  const frame = useRef<HTMLIFrameElement & { around?: Around }>(null);
  const [isMissing, setMissing] = useState(false);
  linkEpoch.value;
  useEffect(() => {
    const shown = frame.current?.contentDocument?.location;
    if (shown?.pathname === '/web/' && shown.hash !== hash) shown.replace(`/web/${hash || '#'}`);
  }, [hash]);
  // Its files, megabytes of them, are only fetched when they are needed, and only from where this page came.
  if (isMissing)
    return html`<p class="panel empty">
      The master that served this page is gone.${' '}
      <a href=${`//${connectedHost()}/${hrefOf('charts', '', address.value.query)}`}>Open the statecharts at ${connectedHost()}</a>
    </p>`;
  const onLoad = () => {
    if (frame.current!.contentDocument === null) setMissing(true);
    else frame.current!.focus();
  };
  return html`<iframe
    class="charts" title="Statecharts" src=${`/web/${first}`} onLoad=${onLoad}
    ref=${(element: typeof frame.current) => {
      frame.current = element && Object.assign(element, { around });
    }}
  ></iframe>`;
}
