/** The znode browser: children, data and Stat of any world-readable znode. */

import type { VNode } from 'preact';
import { quoteShellWord } from '../../../protocol/core/shell-quote.ts';
import type { StatBody, ZnodeReplies } from '../../../protocol/znodes/znode-api.ts';
import { html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { formatNumber, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { Clock } from '../components/time.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { buildHref, navigate, route, setQuery } from '../navigation/route.ts';

const CHILDREN_SHOWN = 500;
const CHARACTERS_SHOWN = 64 * 1024;
const permissionNames = ['read', 'write', 'create', 'delete', 'admin'];

const buildZnodeHref = (segments: readonly string[]) => buildHref('znodes', segments.join('/'));

export function Znodes(): VNode {
  const { id, query } = route.value;
  const segments = id.split('/').filter(Boolean);
  const path = `/${segments.join('/')}`;
  const children = useRequest('znode.children', {
    path,
    after: query.after,
    limit: CHILDREN_SHOWN,
  });
  const node = useRequest('znode.get', { path });
  const access = useRequest('znode.acl.get', { path }, { everyMs: 10_000 });
  useKeys({
    ...rowKeys,
    ArrowLeft: ['Parent znode', () => navigate(buildZnodeHref(segments.slice(0, -1)))],
  });
  const { children: names = [], more, stat } = children.value ?? {};
  const from = html`<input
    class="field" type="search" aria-label="Children after this name" placeholder="Names after …" value=${query.after ?? ''}
    onInput=${({ target }: Event) => setQuery({ after: (target as HTMLInputElement).value }, { replace: true })}
  />`;
  const breadcrumbs = html`<nav class="panel breadcrumbs" aria-label="Path">
    <a class="link" href=${buildZnodeHref([])}>root</a>
    ${segments.map((segment, at) => html`<span>/</span>${at === segments.length - 1 ? html`<b>${segment}</b>` : html`<a class="link" href=${buildZnodeHref(segments.slice(0, at + 1))}>${segment}</a>`}`)}
  </nav>`;
  const errorMessage = {
    NO_NODE: `Znode ${path} does not exist.`,
    NO_AUTH: 'The ACL of this znode does not allow anonymous reads.',
  }[node.error?.code as string];
  if (errorMessage !== undefined)
    return html`${breadcrumbs}<p class="panel empty">${errorMessage}</p>`;
  return html`${breadcrumbs}
    <div class="columns znodes">
      <${Panel} title="Children" note=${stat && formatNumber(stat.numChildren)} side=${(more || query.after) && from} result=${children}>
        ${stat && names.length === 0 && html`<p class="empty">No children.</p>`}
        <ul class="children">
          ${names.map((name, at) => html`<li key=${name}><a data-row tabindex=${at === 0 ? 0 : -1} href=${buildZnodeHref([...segments, name])}>${name}</a></li>`)}
        </ul>
        ${more && html`<footer><a class="link" href=${buildHref('znodes', id, { after: names.at(-1) })}>Next ${CHILDREN_SHOWN}</a></footer>`}
      <//>
      <div class="column">
        <${Panel} title="Data" note=${node.value && pluralize(node.value.stat.dataLength, 'byte')} result=${node}>
          ${node.value && html`<${Data} reply=${node.value} />`}
          <div class="pad"><${Command} text=${`mesozoo zk get ${quoteShellWord(path)}`} /></div>
        <//>
        ${node.value && html`<${Stat} stat=${node.value.stat} acl=${access.value?.acl} />`}
      </div>
    </div>`;
}

function Data({ reply: { data, dataBase64 } }: { reply: ZnodeReplies['get'] }): VNode | null {
  const text = dataBase64 ?? prettyPrint(String(data ?? ''));
  if (text === '') return null;
  return html`${dataBase64 && html`<p class="pad small">Binary data, shown as base64:</p>`}
    <pre class="pad data">${text.slice(0, CHARACTERS_SHOWN)}${text.length > CHARACTERS_SHOWN && ' …'}</pre>`;
}

/** Pretty-prints JSON, unless parsing would change it, for example by rounding large numbers. */
function prettyPrint(text: string): string {
  try {
    const value = JSON.parse(text);
    return JSON.stringify(value) === text ? JSON.stringify(value, null, 2) : text;
  } catch {
    return text;
  }
}

function Stat({ stat, acl }: { stat: StatBody; acl?: ZnodeReplies['acl.get']['acl'] }): VNode {
  const isEphemeral = /[1-9a-f]/.test(stat.ephemeralOwner);
  const when = (atMs: number, zxid: number) =>
    html`${atMs > 0 && html`<${Clock} atMs=${atMs} seconds /> `}<small>zxid 0x${zxid.toString(16)}</small>`;
  return html`<${Panel} title="Stat">
    <dl class="properties">
      <dt>Type</dt><dd>${isEphemeral ? `ephemeral, owned by session ${stat.ephemeralOwner}` : 'persistent'}</dd>
      <dt>Created</dt><dd>${when(stat.ctimeMs, stat.czxid)}</dd>
      <dt>Modified</dt><dd>${when(stat.mtimeMs, stat.mzxid)}</dd>
      <dt>Versions</dt><dd>data ${stat.version}, children ${stat.cversion}, ACL ${stat.aversion}</dd>
      ${acl?.map(
        ({ scheme, id, permissions }) =>
          html`<dt>ACL</dt><dd>${scheme}:${id}: ${permissionNames.filter((_, bit) => permissions & (1 << bit)).join(', ')}</dd>`,
      )}
    </dl>
  <//>`;
}
