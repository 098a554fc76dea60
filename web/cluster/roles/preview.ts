/** What the draft would come to: who gains, who loses, whether anything is ended. Going back is a preview too. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Amounts, RoleReplies } from '../../../protocol/cluster/role-api.ts';
import { type Content, html } from '../../view/html.ts';
import { go, hrefOf } from '../frame/address.ts';
import { ask, clusterNowMs } from '../link/link.ts';
import { onlyOperators } from '../link/rights.ts';
import type { Asked } from '../link/use-asked.ts';
import { Action } from '../parts/action.ts';
import { Command } from '../parts/command.ts';
import { Panel } from '../parts/panel.ts';
import { Clock } from '../parts/time.ts';
import { amount, plural } from '../parts/words.ts';
import { commandsOf, type Draft, queryOf, requestOf, settings, textOf } from './draft.ts';
import { dominant, policyWords, type RolesNow } from './shares.ts';

export interface PreviewProps {
  readonly draft: Draft;
  readonly isDrafted: boolean;
  readonly asked: Asked<RoleReplies['preview']>;
  readonly now: RolesNow;
  readonly whole: Amounts;
}

/** Less of the cluster than this is the error of the estimate. */
const NOTICED = 0.005;

export function Preview({ draft, isDrafted, asked, now, whole }: PreviewProps): VNode {
  const [applied, setApplied] = useState<{ atMs: number; words: readonly string[]; back: Draft }>();
  if (!isDrafted)
    return html`<${Panel} title=${applied ? html`Applied at <${Clock} atMs=${applied.atMs} />` : 'What if'} class="preview">
      ${
        applied
          ? html`<ul class="pad" role="status">${applied.words.map((line) => html`<li>${line}</li>`)}</ul>
            <div class="pad"><a class="button" href=${hrefOf('roles', '', queryOf(applied.back))}>Preview going back</a></div>`
          : html`<p class="empty">
              Change a value or the policy, and this says who would gain and who would lose. Nothing happens until it is applied.
              A guarantee or a maximum reads <code>cpus=4,mem=8G</code>, or <code>25%</code> of the role above.
            </p>`
      }
    <//>`;
  const back = inverseOf(draft, now);
  const words = wordsOf(draft, back);
  const apply = async () => {
    await ask('role.apply', requestOf(draft));
    setApplied({ atMs: clusterNowMs(), words, back });
    go(hrefOf('roles'), { replace: true });
  };
  const isRefused = asked.error !== undefined && !asked.error.isPassing;
  const reply = asked.isStale || isRefused ? undefined : asked.value;
  return html`<${Panel} title=${`Preview of ${plural(words.length, 'change')}`} note="nothing is applied yet" class="preview drafted">
    <ul class="pad">${words.map((line) => html`<li>${line}</li>`)}</ul>
    <div role="status">
      ${isRefused && html`<p class="pad failed">This cannot be applied: ${asked.error!.message}.</p>`}
      ${reply && html`<${Outcome} reply=${reply} draft=${draft} now=${now} whole=${whole} />`}
    </div>
    <div class="pad"><${Command} text=${commandsOf(draft)} /></div>
    <div class="buttons pad">
      <${Action} label="Apply" kind="main" run=${apply} denied=${onlyOperators()} isIdle=${isRefused} />
      <a class="button" href=${hrefOf('roles')}>Drop</a>
    </div>
  <//>`;
}

function Outcome({
  reply,
  draft,
  now,
  whole,
}: { reply: RoleReplies['preview'] } & Pick<PreviewProps, 'draft' | 'now' | 'whole'>): Content {
  const { policy } = draft.policy ?? now.policy;
  const moves = reply.roles.flatMap(({ role, before, after }) => {
    if (after.settled === undefined) return [];
    const from = before.settled ?? now.roles.find((one) => one.role === role)?.held ?? {};
    const by = Object.keys(whole).map((name) => [
      name,
      Math.abs((after.settled![name] ?? 0) - (from[name] ?? 0)),
    ]);
    const { name, part } = dominant(Object.fromEntries(by), whole);
    return part < NOTICED
      ? []
      : [{ role, name, part, from: from[name] ?? 0, to: after.settled[name] ?? 0 }];
  });
  const isEstimated = policy === 'drf' || policy === 'capacity';
  const most = Math.max(...moves.map(({ part }) => part));
  return html`<ul class="moves">
      ${moves.map(
        ({ role, name, part, from, to }) => html`<li>
          <b>${role}</b>
          <span class=${`move ${to > from ? 'gains' : 'loses'}`} style=${{ '--by': part / most }}></span>
          <b>${to > from ? '+' : '−'}${about(name, Math.abs(to - from))}</b>
          <small>from about ${about(name, from)} to ${about(name, to)}</small>
        </li>`,
      )}
    </ul>
    <div class="pad small">
      ${isEstimated && html`<p>${moves.length === 0 ? 'With what runs and waits now, nobody gains or loses.' : 'An estimate, from what runs and waits now.'}</p>`}
      ${!isEstimated && html`<p>Under this policy shares follow what is submitted, and cannot be foreseen.</p>`}
      <p>
        ${
          policy === 'capacity'
            ? 'Tasks of roles above their guarantee are ended and wait again, where one below its own needs the room.'
            : 'Nothing that runs is ended: shares move as tasks end.'
        }
      </p>
      ${reply.notes.map((note) => html`<p class="warned">Note: ${note}.</p>`)}
    </div>`;
}

const about = (name: string, number: number) =>
  amount(name, number < 10 ? Number(number.toFixed(1)) : Math.round(number));

function inverseOf({ changes, policy }: Draft, now: RolesNow): Draft {
  return {
    changes: changes.map(({ role, setting }) => ({
      role,
      setting,
      text: textOf(
        now.roles.find((one) => one.role === role),
        setting,
      ),
    })),
    policy: policy && now.policy,
  };
}

function wordsOf(draft: Draft, back: Draft): readonly string[] {
  const nameOf = ({ policy }: Draft) =>
    `${policyWords[policy!.policy][0]}${policy!.strict ? ', strict' : ''}`;
  return [
    ...draft.changes.map(({ role, setting, text }, at) => {
      const former = back.changes[at]!.text;
      const move = former === text ? text : `${former || 'none'} → ${text || 'none'}`;
      return `${role}: ${settings[setting][0].toLowerCase()} ${move}`;
    }),
    ...(draft.policy ? [`Policy: ${nameOf(back)} → ${nameOf(draft)}`] : []),
  ];
}
