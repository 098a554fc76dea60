/** The icon and label of each state of a service, a deployment and an instance. */
import type { VNode } from 'preact';
import type {
  DeploymentState,
  InstanceState,
  ServiceState,
} from '../../../protocol/services/service-views.ts';
import { html } from '../../ui/html.ts';
import { StatusIcon, type StatusKind } from '../components/status-icon.ts';

export type Appearance = readonly [icon: StatusKind, label: string];

export const serviceStates: Readonly<Record<ServiceState, Appearance>> = {
  crashLoop: ['fail', 'Crash loop'],
  failed: ['fail', 'Failed'],
  degraded: ['warn', 'Degraded'],
  deploying: ['wait', 'Deploying'],
  healthy: ['run', 'Healthy'],
  completed: ['done', 'Completed'],
  stopping: ['wait', 'Stopping'],
  stopped: ['ended', 'Stopped'],
  removing: ['wait', 'Removing'],
  removed: ['ended', 'Removed'],
};

export const deploymentStates: Readonly<Record<DeploymentState, Appearance>> = {
  waiting: ['wait', 'Waiting'],
  preparing: ['wait', 'Preparing'],
  canary: ['wait', 'Starting canaries'],
  awaitingPromotion: ['warn', 'Awaiting promotion'],
  rolling: ['wait', 'Rolling out'],
  rollingBack: ['warn', 'Rolling back'],
  succeeded: ['done', 'Succeeded'],
  rolledBack: ['fail', 'Rolled back'],
  failed: ['fail', 'Failed'],
  superseded: ['ended', 'Superseded'],
  cancelled: ['ended', 'Cancelled'],
};

export const instanceStates: Readonly<Record<InstanceState, Appearance>> = {
  available: ['run', 'Available'],
  ready: ['run', 'Ready'],
  starting: ['wait', 'Starting'],
  pending: ['wait', 'Pending'],
  unready: ['warn', 'Not ready'],
  backoff: ['warn', 'Restarting'],
  crashLoop: ['fail', 'Crash loop'],
  unreachable: ['fail', 'Unreachable'],
  failed: ['fail', 'Failed'],
  completed: ['done', 'Completed'],
  draining: ['ended', 'Draining'],
  stopping: ['ended', 'Stopping'],
  stopped: ['ended', 'Stopped'],
};

export function State({ of: [icon, label] }: { of: Appearance }): VNode {
  return html`<span class="status-label"><${StatusIcon} kind=${icon} />${label}</span>`;
}
