/** Tells the tasks that a service has submitted from batch work, also after they have ended. */
import type { TaskRequest } from './task-request.ts';

/** Marks the task of `service run` or of a schedule, which no deployment depends on. */
export const ONE_OFF_LABEL = 'mesozoo.oneOff';

/** Returns undefined for batch work, and for a request that is redacted. */
export function findServiceName({ env, labels }: TaskRequest): string | undefined {
  // Users may give their own tasks a label `service`, but no task inherits this variable.
  return labels?.service === env.MESOZOO_SERVICE ? labels?.service : undefined;
}

/** The notice of a bulk command that has skipped the tasks of these services. */
export function formatSparedServices(names: readonly string[]): string {
  return `services were left alone (${names.join(', ')}): name an instance by its task number, or use "mesozoo service"`;
}
