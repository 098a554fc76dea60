/** Frameworks in the format of the operator API. */

import type { Framework } from '#actors/master/model/framework.ts';
import { REQUESTED_OFFERS } from '#protocol/frameworks/framework-api.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { toTimeInfo } from './agents.ts';

/** Omits the framework's resources and offers. */
export function frameworkView(
  framework: Framework,
): Mesos<'master.Response.GetFrameworks.Framework'> {
  const { lifecycle, subscribedAtMs, registeredAtMs = subscribedAtMs, tornDownAtMs } = framework;
  const connected = lifecycle.matches('subscribed');
  return {
    framework_info: frameworkInfoView(framework),
    active: connected,
    connected,
    recovered: lifecycle.matches('awaited'),
    registered_time: toTimeInfo(registeredAtMs),
    reregistered_time: toTimeInfo(subscribedAtMs),
    unregistered_time: tornDownAtMs === undefined ? undefined : toTimeInfo(tornDownAtMs),
  };
}

export function frameworkInfoView({ id, info }: Framework): Mesos<'FrameworkInfo'> {
  const capabilities = info.capabilities?.filter(({ type }) => type !== REQUESTED_OFFERS);
  return { ...info, id: { value: id }, capabilities } as Mesos<'FrameworkInfo'>;
}
