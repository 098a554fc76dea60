/** The list of volumes, with their moves. */
import type { VNode } from 'preact';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import { formatProblem, type Problem } from '../../../protocol/cluster/problems.ts';
import type { VolumeView } from '../../../protocol/cluster/volume-api.ts';
import {
  formatMove,
  formatVolumeName,
  isMoveActive,
} from '../../../protocol/cluster/volume-usage.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';
import { html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { usePolling, useRequest } from '../api/use-request.ts';
import { Command } from '../components/command.ts';
import { formatVolumeUsage } from '../components/format.ts';
import { buildHref } from '../navigation/route.ts';
import { type Appearance, State } from '../services/states.ts';
import { ListPage, type ListRow, readAll } from './list-page.ts';

const volumeStates: Readonly<Record<VolumeView['state'], Appearance>> = {
  lost: ['fail', 'Lost'],
  away: ['warn', 'Agent away'],
  used: ['run', 'In use'],
  free: ['ended', 'Free'],
};

export const listVolumes = () =>
  readAll<VolumeView>(async (after) => {
    const { volumes, more } = await sendRequest('volume.list', { after, limit: limits.listPage });
    return [volumes, more];
  });

export function Volumes(): VNode {
  const result = usePolling('volumes', listVolumes);
  const problems = useRequest('cluster.overview', {}).value?.problems ?? [];
  const rows = (result.value ?? []).map((volume) => toRow(volume, problems));
  const headers = html`<th>Name</th><th>State</th><th>Usage</th><th>Agent</th>
    <th class="optional">Services</th><th class="optional">Owner</th>`;
  return html`<${ListPage} title="Volumes" result=${result} searchLabel="Name, state, agent, service or owner" headers=${headers} rows=${rows}>
    <p class="empty">There are no volumes yet. A volume is a directory on one host that outlives its tasks. List it under <code>volumes</code> in a service's file, or create one:</p>
    <div class="pad"><${Command} text="mesozoo volume create cache --size 1G" /></div>
  <//>`;
}

function toRow(volume: VolumeView, problems: readonly Problem[]): ListRow {
  const { id, name, owner, agentId, hostname, move, services = [] } = volume;
  const state: Appearance = isMoveActive(move) ? ['wait', 'Moving'] : volumeStates[volume.state];
  // The replacement of a lost volume has the same name, and so would repeat the advice.
  const problem = problems.find(
    ({ object, code }) =>
      object === `volume/${formatVolumeName(volume)}` &&
      (code === 'VOLUME_LOST') === (volume.state === 'lost'),
  );
  const moveText = move && move.state !== 'succeeded' ? `move ${formatMove(move)}` : undefined;
  const problemText =
    problem && formatProblem({ ...problem, message: replaceIds(problem.message, []) });
  const links = services.map(
    (service, at) =>
      html`${at > 0 && ', '}<a href=${buildHref('services', service)}>${service}</a>`,
  );
  return {
    key: id,
    words: [formatVolumeName(volume), state[1], hostname, agentId, owner, ...services],
    message: isMoveActive(move) ? moveText : (problemText ?? moveText),
    cells: html`<td><b>${name}</b></td>
      <td><${State} of=${state} /></td>
      <td data-label="Usage">${volume.state === 'lost' ? '–' : formatVolumeUsage(volume)}</td>
      <td class="wraps" data-label="Agent"><a data-row href=${buildHref('agents', agentId)}>${getAgentName(agentId)}</a> <small>on ${hostname}</small></td>
      <td class="optional">${links.length > 0 ? links : '–'}</td>
      <td class="optional">${owner}</td>`,
  };
}
