/** A button for one bulk request. Its count, and whether it appears, come from a dry run of it. */
import type { HoldCause } from '../../../../protocol/tasks/hold-causes.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import { type Content, html } from '../../../ui/html.ts';
import { sendRequest } from '../../api/connection.ts';
import { useRequest } from '../../api/use-request.ts';
import { Action } from '../../components/action.ts';
import { formatMessage, formatNumber, pluralize } from '../../components/format.ts';
import { formatBulkReply } from './bulk-actions.ts';

const verbs = {
  release: ['Release', 'released'],
  retry: ['Retry', 'resubmitted'],
  requeue: ['Requeue', 'requeued'],
} as const;

export interface BulkRequest {
  readonly do: keyof typeof verbs;
  readonly search?: string;
  readonly cause?: HoldCause;
}

export interface BulkButtonProps {
  readonly request: BulkRequest;
  /** Shows the outcome elsewhere, because the button goes with its last task. */
  readonly report: (outcome: string) => void;
  /** Shown after the button, and only with it. */
  readonly children?: Content;
}

const identify = ({ count, taskIds }: TaskReplies['bulk']) => `${count} ${taskIds}`;

export function BulkButton({ request, report, children }: BulkButtonProps): Content {
  const { value: found, isStale } = useRequest('task.bulk', { ...request, dryRun: true });
  if (!found?.count) return null;
  const [label, done] = verbs[request.do];
  const subject = identify(found);
  const run = async () => {
    // The request may match further tasks since they were counted.
    if (identify(await sendRequest('task.bulk', { ...request, dryRun: true })) !== subject)
      report('Nothing was done, because the tasks have changed meanwhile.');
    else report(formatBulkReply(await sendRequest('task.bulk', request), done));
  };
  return html`<${Action} label=${`${label} ${pluralize(found.count, 'task')}`} disabled=${isStale}
    subject=${subject} confirm=${getQuestion(request, found)} run=${run} />${children}`;
}

function getQuestion(request: BulkRequest, { skipped }: TaskReplies['bulk']): string | undefined {
  if (request.do !== 'requeue')
    return request.cause && 'Work that was done already will be done again.';
  const rest =
    skipped && ` ${formatNumber(skipped.count)} will be skipped: ${formatMessage(skipped.reason)}.`;
  return `What still runs on that host will run twice.${rest ?? ''}`;
}
