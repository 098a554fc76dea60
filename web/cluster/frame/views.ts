/** The views, by the first part of the address. */
import type { VNode } from 'preact';
import { Agents } from '../agents/agents.ts';
import { Charts } from '../charts/charts.ts';
import { Frameworks } from '../frameworks/frameworks.ts';
import { Now } from '../now/now.ts';
import { Quorum } from '../quorum/quorum.ts';
import { Znodes } from '../quorum/znodes.ts';
import { Roles } from '../roles/roles.ts';
import { Tasks } from '../tasks/list/tasks.ts';
import { Submit } from '../tasks/submit/submit.ts';
import { Task } from '../tasks/task/task.ts';

export interface ViewRow {
  readonly name: string;
  readonly title: string;
  /** Is mounted again when the id in the address changes. */
  readonly View: () => VNode;
}

export const views: readonly ViewRow[] = [
  { name: 'tasks', title: 'Tasks', View: Tasks },
  { name: 'task', title: 'Task', View: Task },
  { name: 'submit', title: 'Submit', View: Submit },
  { name: 'now', title: 'Now', View: Now },
  { name: 'agents', title: 'Agents', View: Agents },
  { name: 'roles', title: 'Roles', View: Roles },
  { name: 'frameworks', title: 'Frameworks', View: Frameworks },
  { name: 'quorum', title: 'Quorum', View: Quorum },
  { name: 'znodes', title: 'Znodes', View: Znodes },
  { name: 'charts', title: 'Statecharts', View: Charts },
];

/** The line at the top: name, title, and the views that belong to it beside its own. */
export const navigation: readonly (readonly [name: string, title: string, ...others: string[]])[] =
  [
    ['now', 'Now'],
    ['tasks', 'Tasks', 'task'],
    ['agents', 'Agents'],
    ['roles', 'Roles'],
    ['frameworks', 'Frameworks'],
    ['quorum', 'Quorum'],
    ['znodes', 'Znodes'],
    ['charts', 'Statecharts'],
  ];
