/** The table of views, keyed by the first segment of the route. */
import type { VNode } from 'preact';
import { Agents } from '../agents/agents.ts';
import { hasPermission } from '../api/permissions.ts';
import { Charts } from '../charts/charts.ts';
import { Frameworks } from '../frameworks/frameworks.ts';
import { Domains } from '../lists/domains.ts';
import { Schedules } from '../lists/schedules.ts';
import { Volumes } from '../lists/volumes.ts';
import { OverviewPage } from '../overview/overview.ts';
import { Quorum } from '../quorum/quorum.ts';
import { Znodes } from '../quorum/znodes.ts';
import { Roles } from '../roles/roles.ts';
import { Services } from '../services/services.ts';
import { Tasks } from '../tasks/list/tasks.ts';
import { Submit } from '../tasks/submit/submit.ts';
import { Task } from '../tasks/task/task.ts';
import { Run } from '../workflows/run.ts';
import { Workflows } from '../workflows/workflows.ts';

export interface ViewRow {
  readonly name: string;
  readonly title: string;
  /** Remounted when the id in the route changes. */
  readonly View: () => VNode;
}

/** The entries of the top bar, in order. */
const tabs: readonly ViewRow[] = [
  { name: 'overview', title: 'Overview', View: OverviewPage },
  { name: 'tasks', title: 'Tasks', View: Tasks },
  { name: 'workflows', title: 'Workflows', View: Workflows },
  { name: 'services', title: 'Services', View: Services },
  { name: 'schedules', title: 'Schedules', View: Schedules },
  { name: 'volumes', title: 'Volumes', View: Volumes },
  { name: 'domains', title: 'Domains', View: Domains },
  { name: 'agents', title: 'Agents', View: Agents },
  { name: 'roles', title: 'Roles', View: Roles },
  { name: 'frameworks', title: 'Frameworks', View: Frameworks },
  { name: 'quorum', title: 'Quorum', View: Quorum },
  { name: 'znodes', title: 'Znodes', View: Znodes },
  { name: 'charts', title: 'Statecharts', View: Charts },
];

export const views: readonly ViewRow[] = [
  ...tabs,
  { name: 'task', title: 'Task', View: Task },
  { name: 'run', title: 'Run', View: Run },
  { name: 'submit', title: 'Submit', View: Submit },
];

/** Leaves out the statecharts for a user who would be refused. */
export function listTabs(): readonly ViewRow[] {
  return tabs.filter(({ name }) => name !== 'charts' || hasPermission('operate'));
}
