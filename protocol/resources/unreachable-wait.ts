/**
 * The setting of tasks and roles for the wait for an unreachable agent
 * (docs/design/tasks.md#unreachable-agents).
 */
import { z } from 'zod';

const SECONDS_MAX = 365 * 24 * 3600;
const expected = 'expected a time from 0 seconds to 365 days';

export const unreachableSeconds = z
  .number(expected)
  .min(0, expected)
  .max(SECONDS_MAX, expected)
  .optional()
  .describe(
    "How long an attempt waits for its unreachable agent before it is lost. Default: its role's setting, or else the masters' `--agent-remove-seconds`, or else 300 with a retry left or `requeue: true`, and otherwise no limit",
  );

/** With the value `true`, a task's default wait is that of a service. Any written wait still wins. */
export const REPLACEABLE_LABEL = 'mesozoo.replaceable';
