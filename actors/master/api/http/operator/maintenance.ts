/**
 * The maintenance calls. On invalid input they throw BAD_REQUEST with Mesos' message and change
 * nothing.
 */
import { z } from 'zod';
import type { Kernel } from '#actors/master/kernel/kernel.ts';
import {
  getMachineKey,
  type Machine,
  type ScheduledMachine,
} from '#actors/master/state/maintenance-schedule.ts';
import { emptyResponse } from '#actors/shared/http/responses.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { toTimeInfo } from '../views/agents.ts';
import { reject } from './errors.ts';

export function maintenanceStatus({
  schedule,
  frameworks,
}: Kernel): Mesos<'maintenance.ClusterStatus'> {
  const listStatuses = ({ answers }: ScheduledMachine) =>
    [...answers]
      .filter(([id]) => frameworks.get(id)?.isTornDown === false)
      .map(([value, { status, atMs }]) => ({
        status,
        framework_id: { value },
        timestamp: toTimeInfo(atMs),
      }));
  const { down, draining } = Object.groupBy(schedule.all(), (one) =>
    one.isDown ? 'down' : 'draining',
  );
  return {
    draining_machines: draining?.map((one) => ({ id: one.id, statuses: listStatuses(one) })),
    down_machines: down?.map(({ id }) => id),
  };
}

export function updateSchedule(
  { schedule, maintenanceController }: Kernel,
  input: Mesos<'maintenance.Schedule'>,
) {
  const seen = new Set<string>();
  const windows = (input.windows ?? []).map(({ machine_ids, unavailability }) => {
    if (machine_ids === undefined) reject('List of machines in the maintenance window is empty');
    if ((unavailability.duration?.nanoseconds ?? 0) < 0)
      reject("Unavailability 'duration' is negative");
    checkMachines(machine_ids, seen);
    return { machine_ids, unavailability };
  });
  for (const { id, isDown } of schedule.all())
    if (isDown && !seen.has(getMachineKey(id)))
      reject(`${formatMachine(id)} is deactivated and cannot be removed from the schedule`);
  maintenanceController.update(windows);
  return emptyResponse(200);
}

export function startMaintenance(kernel: Kernel, ids: readonly Machine[] = []) {
  const machines = requireScheduled(kernel, ids);
  for (const { id, isDown } of machines)
    if (isDown) reject(`${formatMachine(id)} is not in DRAINING mode and cannot be brought down`);
  kernel.maintenanceController.takeDown(machines);
  return emptyResponse(200);
}

export function stopMaintenance(kernel: Kernel, ids: readonly Machine[] = []) {
  const machines = requireScheduled(kernel, ids);
  for (const { id, isDown } of machines)
    if (!isDown) reject(`${formatMachine(id)} is not in DOWN mode and cannot be brought up`);
  kernel.maintenanceController.bringUp(machines);
  return emptyResponse(200);
}

function requireScheduled(
  { schedule }: Kernel,
  ids: readonly Machine[],
): readonly ScheduledMachine[] {
  if (ids.length === 0) reject('List of machines is empty');
  checkMachines(ids, new Set());
  return ids.map(
    (id) =>
      schedule.get(id) ?? reject(`${formatMachine(id)} is not part of a maintenance schedule`),
  );
}

function checkMachines(ids: readonly Machine[], seen: Set<string>): void {
  for (const id of ids) {
    if (!id.hostname && !id.ip) reject("Both 'hostname' and 'ip' for a machine are empty");
    if (id.ip && !z.regexes.ipv4.test(id.ip)) reject(`Failed to parse IPv4: ${id.ip}`);
    if (seen.has(getMachineKey(id)))
      reject(`${formatMachine(id)} appears more than once in the schedule`);
    seen.add(getMachineKey(id));
  }
}

function formatMachine({ hostname, ip }: Machine): string {
  return `Machine '${JSON.stringify({ hostname, ip })}'`;
}
