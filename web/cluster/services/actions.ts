/** The buttons that change a service. */
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { limits } from '../../../protocol/core/limits.ts';
import type { InstanceCount } from '../../../protocol/services/service-spec.ts';
import type { ServiceStatus } from '../../../protocol/services/service-views.ts';
import { html } from '../../ui/html.ts';
import { sendRequest, session } from '../api/connection.ts';
import { hasPermission } from '../api/permissions.ts';
import { Action, type ActionProps } from '../components/action.ts';
import { Command } from '../components/command.ts';
import { formatNumber, pluralize } from '../components/format.ts';
import { newIdempotencyKey } from '../tasks/idempotency.ts';

interface ServiceActionProps extends Omit<ActionProps, 'run' | 'denied'> {
  readonly service: ServiceStatus;
  readonly endpoint: 'scale' | 'restart' | 'promote' | 'rollback' | 'stop' | 'remove';
  /** The request's fields besides the name. */
  readonly body?: object;
}

export function ServiceAction({
  service,
  endpoint,
  body,
  disabled,
  ...props
}: ServiceActionProps): VNode {
  // Until the page shows the new deployment, another click repeats the same request.
  const idempotencyKey = useMemo(newIdempotencyKey, [service.deployment.number]);
  const key = (endpoint === 'restart' || endpoint === 'rollback') && { idempotencyKey };
  const run = async () => {
    await sendRequest(`service.${endpoint}`, { name: service.name, ...key, ...body });
  };
  const isDisabled = disabled || !mayManage(service) || service.state === 'removing';
  return html`<${Action} ...${props} run=${run} subject=${JSON.stringify([service.deployment.number, body])} disabled=${isDisabled} />`;
}

export function Rollback({ service, version }: { service: ServiceStatus; version: number }): VNode {
  return html`<${ServiceAction}
    service=${service} endpoint="rollback" body=${{ version }} label=${`Roll back to version ${version}`}
    confirm=${`Version ${version} will be deployed, without canaries.`}
  />`;
}

/** The actions of the page's header, with the command for the one that was last pointed at. */
export function ServiceActions({ service }: { service: ServiceStatus }): VNode {
  const { name, state, owner, queue } = service;
  const [verb, setVerb] = useState('scale');
  const [draft, setDraft] = useState<string>();
  const text = draft ?? String(service.count);
  const count = parseCount(text);
  // Without a draft, the field follows the changes that others make.
  if (draft === String(service.count)) setDraft(undefined);
  const isStopped = state === 'stopping' || state === 'stopped';
  const hasEnded = state === 'completed' || state === 'failed';
  const instances = pluralize(service.instances.length, 'instance');
  const showCommand = (next: string) => ({
    onPointerEnter: () => setVerb(next),
    onFocusIn: () => setVerb(next),
  });
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    (event.target as HTMLFormElement).querySelector('button')!.click();
  };
  return html`<div class="task-actions service-actions">
    <div class="buttons" role="group" aria-label="Service actions">
      <form class="buttons" onSubmit=${onSubmit} ...${showCommand('scale')}>
        <input
          class="field" aria-label="Number of instances" title="Number of instances, or per-agent" maxlength="12" value=${text}
          aria-invalid=${count === undefined} disabled=${!mayManage(service)}
          onInput=${({ target }: Event) => setDraft((target as HTMLInputElement).value)}
        />
        <${ServiceAction}
          key=${text} service=${service} endpoint="scale" body=${{ count }} label="Scale"
          disabled=${count === undefined || count === service.count} confirm=${getScaleConfirmation(service, count)}
        />
      </form>
      <span ...${showCommand('restart')}><${ServiceAction}
        service=${service} endpoint="restart" label=${isStopped ? 'Start' : hasEnded ? 'Run again' : 'Restart'}
        confirm=${isStopped ? undefined : `${instances} will ${hasEnded ? 'run again' : 'be replaced in a rolling update'}.`}
      /></span>
      <span ...${showCommand('stop')}><${ServiceAction}
        service=${service} endpoint="stop" label="Stop" kind="danger" disabled=${isStopped}
        confirm=${`${instances} will stop. The history and the port remain.`}
      /></span>
      <span ...${showCommand('rm')}><${ServiceAction}
        service=${service} endpoint="remove" label="Remove" kind="danger"
        confirm=${`${isStopped ? '' : `${instances} will stop. `}The service and its history will be deleted; volumes remain.`}
      /></span>
    </div>
    ${
      !mayManage(service)
        ? html`<small>Only its owner ${owner}, managers of ${queue} and operators can change this service, and see its definition and why instances fail.</small>`
        : count === undefined
          ? html`<small class="failed" role="status">Enter a number from 0 to ${limits.instancesPerService}, or per-agent.</small>`
          : html`<${Command} text=${`mesozoo service ${verb} ${name}${verb === 'scale' ? ` ${count}` : ''}`} />`
    }
  </div>`;
}

export function mayManage({ owner, queue }: ServiceStatus): boolean {
  return session.value?.owner === owner || hasPermission('manage', queue);
}

function parseCount(text: string): InstanceCount | undefined {
  if (text.trim() === 'per-agent') return 'per-agent';
  return /^\s*\d+\s*$/.test(text) && Number(text) <= limits.instancesPerService
    ? Number(text)
    : undefined;
}

/** Only a change that can stop instances needs a confirmation. */
function getScaleConfirmation(
  { desired }: ServiceStatus,
  count?: InstanceCount,
): string | undefined {
  if (count === 'per-agent') return 'Every matching agent will run exactly one instance.';
  if (count === undefined || count >= desired) return undefined;
  return `${formatNumber(desired - count)} of ${pluralize(desired, 'instance')} will stop.`;
}
