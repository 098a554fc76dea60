/**
 * Previews a draft: which roles gain or lose resources, and whether tasks are preempted. A revert
 * is previewed in the same way.
 */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Amounts, RoleReplies } from '../../../protocol/cluster/role-api.ts';
import { type Content, html } from '../../ui/html.ts';
import { clusterNowMs, sendRequest } from '../api/connection.ts';
import { denyUnlessOperator } from '../api/permissions.ts';
import type { RequestState } from '../api/use-request.ts';
import { Action } from '../components/action.ts';
import { Command } from '../components/command.ts';
import { formatAmount, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { Clock } from '../components/time.ts';
import { buildHref, navigate } from '../navigation/route.ts';
import {
  type Draft,
  formatSetting,
  settings,
  toCommands,
  toRequest,
  toRouteQuery,
} from './draft.ts';
import { getDominantResource, policyLabels, type RolesState } from './shares.ts';

export interface PreviewProps {
  readonly draft: Draft;
  readonly isDrafted: boolean;
  readonly result: RequestState<RoleReplies['preview']>;
  readonly currentRoles: RolesState;
  readonly total: Amounts;
}

/** Changes below this fraction of the cluster are within the estimate's error. */
const CHANGE_THRESHOLD = 0.005;

export function Preview({ draft, isDrafted, result, currentRoles, total }: PreviewProps): VNode {
  const [applied, setApplied] = useState<{
    atMs: number;
    descriptions: readonly string[];
    revert: Draft;
  }>();
  if (!isDrafted)
    return html`<${Panel} title=${applied ? html`Applied at <${Clock} atMs=${applied.atMs} />` : 'Preview'} class="preview">
      ${
        applied
          ? html`<ul class="pad" role="status">${applied.descriptions.map((line) => html`<li>${line}</li>`)}</ul>
            <div class="pad"><a class="button" href=${buildHref('roles', '', toRouteQuery(applied.revert))}>Preview revert</a></div>`
          : html`<p class="empty">
              Edit a value or the policy to preview how the shares would change. Nothing changes until you apply it.
              Write a guarantee or maximum as <code>cpus=4,mem=8G</code>, or <code>25%</code> of the parent role.
            </p>`
      }
    <//>`;
  const revert = invertDraft(draft, currentRoles);
  const descriptions = describeChanges(draft, revert);
  const apply = async () => {
    await sendRequest('role.apply', toRequest(draft));
    setApplied({ atMs: clusterNowMs(), descriptions, revert });
    navigate(buildHref('roles'), { replace: true });
  };
  const isRejected = result.error !== undefined && !result.error.isTransient;
  const reply = result.isStale || isRejected ? undefined : result.value;
  return html`<${Panel} title=${`Preview of ${pluralize(descriptions.length, 'change')}`} note="not applied yet" class="preview drafted">
    <ul class="pad">${descriptions.map((line) => html`<li>${line}</li>`)}</ul>
    <div role="status">
      ${isRejected && html`<p class="pad failed">Cannot apply: ${result.error!.message}.</p>`}
      ${reply && html`<${Outcome} reply=${reply} draft=${draft} currentRoles=${currentRoles} total=${total} />`}
    </div>
    <div class="pad"><${Command} text=${toCommands(draft)} /></div>
    <div class="buttons pad">
      <${Action} label="Apply" kind="main" run=${apply} denied=${denyUnlessOperator()} disabled=${isRejected} />
      <a class="button" href=${buildHref('roles')}>Discard</a>
    </div>
  <//>`;
}

function Outcome({
  reply,
  draft,
  currentRoles,
  total,
}: { reply: RoleReplies['preview'] } & Pick<
  PreviewProps,
  'draft' | 'currentRoles' | 'total'
>): Content {
  const { policy } = draft.policy ?? currentRoles.policy;
  const moves = reply.roles.flatMap(({ role, before, after }) => {
    if (after.settled === undefined) return [];
    const from =
      before.settled ?? currentRoles.roles.find((one) => one.role === role)?.allocated ?? {};
    const by = Object.keys(total).map((name) => [
      name,
      Math.abs((after.settled![name] ?? 0) - (from[name] ?? 0)),
    ]);
    const { name, part } = getDominantResource(Object.fromEntries(by), total);
    return part < CHANGE_THRESHOLD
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
          <b>${to > from ? '+' : '−'}${formatEstimate(name, Math.abs(to - from))}</b>
          <small>from about ${formatEstimate(name, from)} to ${formatEstimate(name, to)}</small>
        </li>`,
      )}
    </ul>
    <div class="pad small">
      ${isEstimated && html`<p>${moves.length === 0 ? 'With the current workload, no share changes.' : 'Estimated from the current workload.'}</p>`}
      ${!isEstimated && html`<p>Under this policy, shares depend on future submissions and cannot be estimated.</p>`}
      <p>
        ${
          policy === 'capacity'
            ? 'Tasks of roles above their guarantee are preempted and requeued if a role below its guarantee needs the resources.'
            : 'No running task is preempted: shares shift as tasks end.'
        }
      </p>
      ${reply.notes.map((note) => html`<p class="warning">Note: ${note}.</p>`)}
    </div>`;
}

const formatEstimate = (name: string, number: number) =>
  formatAmount(name, number < 10 ? Number(number.toFixed(1)) : Math.round(number));

function invertDraft({ changes, policy }: Draft, currentRoles: RolesState): Draft {
  return {
    changes: changes.map(({ role, setting }) => ({
      role,
      setting,
      text: formatSetting(
        currentRoles.roles.find((one) => one.role === role),
        setting,
      ),
    })),
    policy: policy && currentRoles.policy,
  };
}

function describeChanges(draft: Draft, revert: Draft): readonly string[] {
  const formatPolicy = ({ policy }: Draft) =>
    `${policyLabels[policy!.policy][0]}${policy!.strict ? ', strict' : ''}`;
  return [
    ...draft.changes.map(({ role, setting, text }, at) => {
      const former = revert.changes[at]!.text;
      const move = former === text ? text : `${former || 'none'} → ${text || 'none'}`;
      return `${role}: ${settings[setting][0].toLowerCase()} ${move}`;
    }),
    ...(draft.policy ? [`Policy: ${formatPolicy(revert)} → ${formatPolicy(draft)}`] : []),
  ];
}
