/** The tree, as far as its ACLs show it to everybody: a znode with its children, data and Stat. */
import type { VNode } from 'preact';
import type { StatBody, ZnodeReplies } from '../../../protocol/znodes/znode-api.ts';
import { html } from '../../view/html.ts';
import { address, go, hrefOf, setQuery } from '../frame/address.ts';
import { rowKeys, useKeys } from '../frame/keys.ts';
import { useAsked } from '../link/use-asked.ts';
import { Command } from '../parts/command.ts';
import { Panel } from '../parts/panel.ts';
import { Clock } from '../parts/time.ts';
import { count, plural } from '../parts/words.ts';

const CHILDREN_SHOWN = 500;
const CHARACTERS_SHOWN = 64 * 1024;
const permissionNames = ['read', 'write', 'create', 'delete', 'admin'];

const hrefOfPath = (parts: readonly string[]) => hrefOf('znodes', parts.join('/'));

export function Znodes(): VNode {
  const { id, query } = address.value;
  const parts = id.split('/').filter(Boolean);
  const path = `/${parts.join('/')}`;
  const children = useAsked<ZnodeReplies['children']>('znode.children', {
    path,
    after: query.after,
    limit: CHILDREN_SHOWN,
  });
  const node = useAsked<ZnodeReplies['get']>('znode.get', { path });
  const access = useAsked<ZnodeReplies['acl.get']>('znode.acl.get', { path }, { everyMs: 10_000 });
  useKeys({ ...rowKeys, ArrowLeft: ['The znode above', () => go(hrefOfPath(parts.slice(0, -1)))] });
  const { children: names = [], more, stat } = children.value ?? {};
  const from = html`<input
    class="field" type="search" aria-label="Children after this name" placeholder="Names after …" value=${query.after ?? ''}
    onInput=${({ target }: Event) => setQuery({ after: (target as HTMLInputElement).value }, { replace: true })}
  />`;
  const trail = html`<nav class="panel trail" aria-label="Path">
    <a class="link" href=${hrefOfPath([])}>root</a>
    ${parts.map((part, at) => html`<span>/</span>${at === parts.length - 1 ? html`<b>${part}</b>` : html`<a class="link" href=${hrefOfPath(parts.slice(0, at + 1))}>${part}</a>`}`)}
  </nav>`;
  const why = {
    NO_NODE: `There is no znode ${path}.`,
    NO_AUTH: 'Its ACL does not let everybody read it.',
  }[node.error?.code as string];
  if (why !== undefined) return html`${trail}<p class="panel empty">${why}</p>`;
  return html`${trail}
    <div class="columns znodes">
      <${Panel} title="Children" note=${stat && count(stat.numChildren)} side=${(more || query.after) && from} asked=${children}>
        ${stat && names.length === 0 && html`<p class="empty">None.</p>`}
        <ul class="children">
          ${names.map((name, at) => html`<li key=${name}><a data-row tabindex=${at === 0 ? 0 : -1} href=${hrefOfPath([...parts, name])}>${name}</a></li>`)}
        </ul>
        ${more && html`<footer><a class="link" href=${hrefOf('znodes', id, { after: names.at(-1) })}>The next ${CHILDREN_SHOWN}</a></footer>`}
      <//>
      <div class="column">
        <${Panel} title="Data" note=${node.value && plural(node.value.stat.dataLength, 'byte')} asked=${node}>
          ${node.value && html`<${Data} reply=${node.value} />`}
          <div class="pad"><${Command} text=${`mesozoo zk get '${path.replaceAll("'", `'\\''`)}'`} /></div>
        <//>
        ${node.value && html`<${Stat} stat=${node.value.stat} acl=${access.value?.acl} />`}
      </div>
    </div>`;
}

function Data({ reply: { data, dataBase64 } }: { reply: ZnodeReplies['get'] }): VNode | null {
  const text = dataBase64 ?? laidOut(String(data ?? ''));
  if (text === '') return null;
  return html`${dataBase64 && html`<p class="pad small">They are no text. In base 64:</p>`}
    <pre class="pad data">${text.slice(0, CHARACTERS_SHOWN)}${text.length > CHARACTERS_SHOWN && ' …'}</pre>`;
}

/** JSON gets lines, where that changes nothing of it: large numbers would be rounded. */
function laidOut(text: string): string {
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
    <dl class="facts">
      <dt>Kind</dt><dd>${isEphemeral ? `ephemeral, of the session ${stat.ephemeralOwner}` : 'persistent'}</dd>
      <dt>Created</dt><dd>${when(stat.ctimeMs, stat.czxid)}</dd>
      <dt>Changed</dt><dd>${when(stat.mtimeMs, stat.mzxid)}</dd>
      <dt>Versions</dt><dd>data ${stat.version}, children ${stat.cversion}, ACL ${stat.aversion}</dd>
      ${acl?.map(
        ({ scheme, id, permissions }) =>
          html`<dt>ACL</dt><dd>${scheme}:${id} may ${permissionNames.filter((_, bit) => permissions & (1 << bit)).join(', ')}</dd>`,
      )}
    </dl>
  <//>`;
}
