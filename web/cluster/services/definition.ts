/** The panel with the fields of a service's current version. */
import type { VNode } from 'preact';
import type { ServiceStatus } from '../../../protocol/services/service-views.ts';
import { html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { usePolling } from '../api/use-request.ts';
import { Panel } from '../components/panel.ts';

const ENCRYPTED_FIELDS = ['secrets', 'sealedEnv', 'files'];

export function Definition({
  service: { name, version, count },
}: {
  service: ServiceStatus;
}): VNode {
  const result = usePolling(
    `${name} ${version} ${count}`,
    () => sendRequest('service.definition', { name }),
    { everyMs: 10_000 },
  );
  const rows = Object.entries(result.value?.fields ?? {}).flatMap(([field, value]) => {
    const text = formatField(field, value);
    const remark = ENCRYPTED_FIELDS.includes(field) && html` <small>(contents hidden)</small>`;
    return text === '' ? [] : html`<dt>${field}</dt><dd><code>${text}</code>${remark}</dd>`;
  });
  const note = result.value && `version ${result.value.version}, with defaults`;
  return html`<${Panel} title="Definition" note=${note} result=${result} class="definition">
    <dl class="properties">${rows}</dl>
  <//>`;
}

/** Each variable and each item of a list gets a line. Returns '' for an empty list or map. */
function formatField(field: string, value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value ?? '');
  if (field === 'argv') return formatValue(value);
  if (Array.isArray(value)) return value.map((item) => formatField('', item)).join('\n');
  return Object.entries(value)
    .map(([key, item]) => `${key}: ${formatValue(item)}`)
    .join(field === 'env' ? '\n' : ', ');
}

/** Resembles the flow style of YAML. */
function formatValue(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(formatValue).join(', ')}]`;
  if (typeof value === 'object' && value !== null) return `{${formatField('', value)}}`;
  return typeof value === 'string' && /^[\w./-]+$/.test(value) ? value : JSON.stringify(value);
}
