/** A virtual cluster with helpers for operator calls, and builders for their payloads. */
import { expect } from 'vitest';
import type { Json } from '../http-response.ts';
import { scalars } from '../scheduler/frameworks.ts';
import { VirtualCluster, type VirtualOptions } from '../virtual-cluster.ts';

export const path = '/api/v1';

export function startOperatorCluster(options: VirtualOptions = {}) {
  const cluster = new VirtualCluster({ masters: 2, agents: 1, ...options });
  const call = (type: string, payload?: object) =>
    cluster.request({ path, body: { type, [type.toLowerCase()]: payload } });
  const get = (path: string): Json => cluster.request({ path }).json;
  return {
    cluster,
    call,
    get,
    agent_id: { value: get('/slaves').slaves[0].id },
    read: (type: string): Json => call(type).json[type.toLowerCase()],
    /** Sends a call and expects it to succeed. */
    change: (type: string, payload: object) => expect(call(type, payload).text).toBe(''),
  };
}

export function reserved(amounts: Record<string, number>, role = 'web'): Json[] {
  return scalars(amounts, { reservations: [{ type: 'DYNAMIC', role }] });
}

export function volume(sizeMiB: number, id = 'data'): Json {
  const disk = { persistence: { id }, volume: { container_path: 'data', mode: 'RW' } };
  return { ...reserved({ disk: sizeMiB })[0], disk };
}

export const cpus = (value: number) => ({ cpus: { value } });
export const machines = [{ hostname: 'LocalHost', ip: '127.0.0.1' }];
export const unavailability = { start: { nanoseconds: 2e18 }, duration: { nanoseconds: 1e9 } };
export const schedule = { windows: [{ machine_ids: machines, unavailability }] };
