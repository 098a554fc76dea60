/** The maintenance of machines. What changes it throws BAD_REQUEST with Mesos' text, and then nothing has changed. */
import { z } from 'zod';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { emptyAnswer } from '../../../../shared/http/answers.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { type Machine, machineKey, type ScheduledMachine } from '../../../operators/schedule.ts';
import { timeOf } from '../views/agents.ts';
import { refuse } from './refusals.ts';

export function maintenanceStatus({
  schedule,
  frameworks,
}: Kernel): Mesos<'maintenance.ClusterStatus'> {
  const statusesOf = ({ answers }: ScheduledMachine) =>
    [...answers]
      .filter(([id]) => frameworks.get(id)?.isTornDown === false)
      .map(([value, { status, atMs }]) => ({
        status,
        framework_id: { value },
        timestamp: timeOf(atMs),
      }));
  const { down, draining } = Object.groupBy(schedule.all(), (one) =>
    one.isDown ? 'down' : 'draining',
  );
  return {
    draining_machines: draining?.map((one) => ({ id: one.id, statuses: statusesOf(one) })),
    down_machines: down?.map(({ id }) => id),
  };
}

export function updateSchedule({ schedule }: Kernel, given: Mesos<'maintenance.Schedule'>) {
  const seen = new Set<string>();
  const windows = (given.windows ?? []).map(({ machine_ids, unavailability }) => {
    if (machine_ids === undefined) refuse('List of machines in the maintenance window is empty');
    if ((unavailability.duration?.nanoseconds ?? 0) < 0)
      refuse("Unavailability 'duration' is negative");
    checkMachines(machine_ids, seen);
    return { machine_ids, unavailability };
  });
  for (const { id, isDown } of schedule.all())
    if (isDown && !seen.has(machineKey(id)))
      refuse(`${nameOf(id)} is deactivated and cannot be removed from the schedule`);
  schedule.update(windows);
  return emptyAnswer(200);
}

export function startMaintenance(kernel: Kernel, ids: readonly Machine[] = []) {
  const machines = scheduled(kernel, ids);
  for (const { id, isDown } of machines)
    if (isDown) refuse(`${nameOf(id)} is not in DRAINING mode and cannot be brought down`);
  kernel.schedule.takeDown(machines);
  return emptyAnswer(200);
}

export function stopMaintenance(kernel: Kernel, ids: readonly Machine[] = []) {
  const machines = scheduled(kernel, ids);
  for (const { id, isDown } of machines)
    if (!isDown) refuse(`${nameOf(id)} is not in DOWN mode and cannot be brought up`);
  kernel.schedule.bringUp(machines);
  return emptyAnswer(200);
}

function scheduled({ schedule }: Kernel, ids: readonly Machine[]): readonly ScheduledMachine[] {
  if (ids.length === 0) refuse('List of machines is empty');
  checkMachines(ids, new Set());
  return ids.map(
    (id) => schedule.get(id) ?? refuse(`${nameOf(id)} is not part of a maintenance schedule`),
  );
}

function checkMachines(ids: readonly Machine[], seen: Set<string>): void {
  for (const id of ids) {
    if (!id.hostname && !id.ip) refuse("Both 'hostname' and 'ip' for a machine are empty");
    if (id.ip && !z.regexes.ipv4.test(id.ip)) refuse(`Failed to parse IPv4: ${id.ip}`);
    if (seen.has(machineKey(id))) refuse(`${nameOf(id)} appears more than once in the schedule`);
    seen.add(machineKey(id));
  }
}

function nameOf({ hostname, ip }: Machine): string {
  return `Machine '${JSON.stringify({ hostname, ip })}'`;
}
