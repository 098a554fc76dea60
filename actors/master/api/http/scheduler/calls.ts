/** Validates the calls of the Mesos scheduler API and translates them into kernel calls. */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { MutatingCall } from '#actors/master/model/calls.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import { expecting } from '#actors/shared/http/calls.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { formatPrincipalMismatch, readUpdate } from './framework-info.ts';
import { translateAccept } from './operations.ts';

type Call = Mesos<'scheduler.Call'>;

const WITHOUT_PAYLOAD: readonly Call['type'][] = ['UNKNOWN', 'TEARDOWN', 'REVIVE', 'SUPPRESS'];
const ENTRIES_MAX = 10_000;

/**
 * Returns Mesos' error message, or undefined if the call is valid. `principal` is the authenticated
 * principal.
 */
export function validateCall(call: Call, principal: string | undefined): string | undefined {
  const { type, framework_id } = call;
  if (type === undefined) return expecting('type');
  if (type !== 'SUBSCRIBE' && framework_id === undefined) return expecting('framework_id');
  const payload = type.toLowerCase() as keyof Call;
  if (call[payload] === undefined && !WITHOUT_PAYLOAD.includes(type)) return expecting(payload);
  switch (payload) {
    case 'subscribe':
    case 'update_framework': {
      const { id, principal: claimed = principal } = call[payload]!.framework_info;
      if ((id?.value ?? '') !== (framework_id?.value ?? ''))
        return `'framework_id' differs from '${payload}.framework_info.id'`;
      const isOther = principal !== undefined && claimed !== principal;
      return isOther ? formatPrincipalMismatch(principal, claimed!) : undefined;
    }
    case 'acknowledge':
    case 'acknowledge_operation_status': {
      const { uuid, agent_id } = call[payload]!;
      if (!isUuid(uuid)) return 'Not a valid UUID';
      return agent_id === undefined ? expecting('agent_id') : undefined;
    }
    default:
      return undefined;
  }
}

/** Requires one of the versions of RFC 4122. */
function isUuid(base64: string): boolean {
  const bytes = Buffer.from(base64, 'base64');
  return bytes.length === 16 && bytes[6]! >= 0x10 && bytes[6]! < 0x60;
}

/**
 * Translates a validated call other than SUBSCRIBE and ACKNOWLEDGE. Returns undefined if it has no
 * effect. Throws BAD_REQUEST or PAYLOAD_TOO_LARGE.
 */
export function translateCall(
  kernel: Kernel,
  framework: Framework,
  call: Call,
  principal: string | undefined,
): MutatingCall | undefined {
  const { type } = call;
  switch (type) {
    case 'TEARDOWN':
      return { type };
    case 'UPDATE_FRAMEWORK':
      return { type, update_framework: readUpdate(framework, call.update_framework!, principal) };
    case 'ACCEPT':
      return { type, accept: translateAccept(kernel, framework, call.accept!) };
    case 'DECLINE': {
      const { offer_ids = [], filters } = call.decline!;
      return offer_ids.length > 0
        ? { type, decline: { offer_ids: [...offer_ids], filters } }
        : undefined;
    }
    case 'ACCEPT_INVERSE_OFFERS':
      return { type, accept_inverse_offers: inverseAnswer(call.accept_inverse_offers!) };
    case 'DECLINE_INVERSE_OFFERS':
      return { type, decline_inverse_offers: inverseAnswer(call.decline_inverse_offers!) };
    case 'REVIVE':
    case 'SUPPRESS': {
      const roles = [...((type === 'REVIVE' ? call.revive : call.suppress)?.roles ?? [])];
      const frameworkRoles = framework.roles;
      // Mesos drops the whole call.
      if (roles.some((role) => !frameworkRoles.includes(normalizeRole(role)))) return undefined;
      return type === 'REVIVE' ? { type, revive: { roles } } : { type, suppress: { roles } };
    }
    case 'KILL':
      return { type, kill: clampGracePeriod(call.kill!) };
    case 'SHUTDOWN':
      return { type, shutdown: call.shutdown! };
    case 'MESSAGE':
      if (call.message!.data.length <= limits.executorMessageBytes)
        return { type, message: call.message! };
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `A message has ${limits.executorMessageBytes} bytes at most, in base64: send it in parts`,
      );
    case 'ACKNOWLEDGE_OPERATION_STATUS':
      return { type, acknowledge_operation_status: call.acknowledge_operation_status! };
    case 'RECONCILE':
      return {
        type,
        reconcile: { tasks: limitList(call.reconcile!.tasks, framework.launches.size) },
      };
    case 'RECONCILE_OPERATIONS':
      return {
        type,
        reconcile_operations: { operations: limitList(call.reconcile_operations!.operations) },
      };
    case 'REQUEST':
      // In Mesos REQUEST is a hint that the built-in allocator ignores.
      return { type, request: { requests: [], withdraw: [] } };
    default:
      return undefined;
  }
}

/**
 * Limits a list, because all items are answered in one turn. `known` more are allowed, since an
 * empty list would return that many anyway.
 */
function limitList<Item>(items: readonly Item[] = [], known = 0): Item[] {
  if (items.length <= ENTRIES_MAX + known) return [...items];
  throw new MesozooError(
    'PAYLOAD_TOO_LARGE',
    `The call has too many entries: send at most ${ENTRIES_MAX} at a time`,
  );
}

function inverseAnswer(input: Mesos<'scheduler.Call.AcceptInverseOffers'>) {
  return { ...input, inverse_offer_ids: limitList(input.inverse_offer_ids) };
}

function clampGracePeriod(kill: Mesos<'scheduler.Call.Kill'>) {
  const requested = kill.kill_policy?.grace_period?.nanoseconds;
  if (requested === undefined) return kill;
  const nanoseconds = Math.max(0, requested);
  return { ...kill, kill_policy: { grace_period: { nanoseconds } } };
}
