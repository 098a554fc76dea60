/** Frameworks as operators see them. */
import { REQUESTED_OFFERS } from '../../../../../protocol/frameworks/framework-api.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import { timeOf } from './agents.ts';

/** Without what it holds. */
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
    registered_time: timeOf(registeredAtMs),
    reregistered_time: timeOf(subscribedAtMs),
    unregistered_time: tornDownAtMs === undefined ? undefined : timeOf(tornDownAtMs),
  };
}

export function frameworkInfoView({ id, info }: Framework): Mesos<'FrameworkInfo'> {
  const capabilities = info.capabilities?.filter(({ type }) => type !== REQUESTED_OFFERS);
  return { ...info, id: { value: id }, capabilities } as Mesos<'FrameworkInfo'>;
}
