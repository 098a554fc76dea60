/** Calls of Mesos' scheduler API: what each must have, and what it is to the kernel. */

import { roleNamed } from '../../../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import { limits } from '../../../../../protocol/core/limits.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { expecting } from '../../../../shared/http/calls.ts';
import type { ChangingCall } from '../../../frameworks/calls/calls.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { otherPrincipal, readUpdate } from './description.ts';
import { translateAccept } from './operations.ts';

type Call = Mesos<'scheduler.Call'>;

const WITHOUT_PAYLOAD: readonly Call['type'][] = ['UNKNOWN', 'TEARDOWN', 'REVIVE', 'SUPPRESS'];
const NAMED_MAX = 10_000;

/** In Mesos' words. `principal`: whose password came with it. */
export function callProblem(call: Call, principal: string | undefined): string | undefined {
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
      return isOther ? otherPrincipal(principal, claimed!) : undefined;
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

/** With one of the versions of RFC 4122. */
function isUuid(base64: string): boolean {
  const bytes = Buffer.from(base64, 'base64');
  return bytes.length === 16 && bytes[6]! >= 0x10 && bytes[6]! < 0x60;
}

/** Of one without a problem, but for SUBSCRIBE and ACKNOWLEDGE. Undefined: it changes nothing. Throws BAD_REQUEST, PAYLOAD_TOO_LARGE. */
export function translateCall(
  kernel: Kernel,
  framework: Framework,
  call: Call,
  principal: string | undefined,
): ChangingCall | undefined {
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
      const own = framework.roles;
      // Mesos drops the whole call.
      if (roles.some((role) => !own.includes(roleNamed(role)))) return undefined;
      return type === 'REVIVE' ? { type, revive: { roles } } : { type, suppress: { roles } };
    }
    case 'KILL':
      return { type, kill: withPossibleGrace(call.kill!) };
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
      return { type, reconcile: { tasks: listOf(call.reconcile!.tasks, framework.launches.size) } };
    case 'RECONCILE_OPERATIONS':
      return {
        type,
        reconcile_operations: { operations: listOf(call.reconcile_operations!.operations) },
      };
    case 'REQUEST':
      // Mesos' requests are hints, which no allocator takes.
      return { type, request: { requests: [], withdraw: [] } };
    default:
      return undefined;
  }
}

/** All are answered in one turn. `known`: so many more are no more than an empty list would ask for. */
function listOf<Item>(items: readonly Item[] = [], known = 0): Item[] {
  if (items.length <= NAMED_MAX + known) return [...items];
  throw new MesozooError(
    'PAYLOAD_TOO_LARGE',
    `The call names too many: send ${NAMED_MAX} at a time`,
  );
}

function inverseAnswer(given: Mesos<'scheduler.Call.AcceptInverseOffers'>) {
  return { ...given, inverse_offer_ids: listOf(given.inverse_offer_ids) };
}

function withPossibleGrace(kill: Mesos<'scheduler.Call.Kill'>) {
  const wanted = kill.kill_policy?.grace_period?.nanoseconds;
  if (wanted === undefined) return kill;
  const nanoseconds = Math.max(0, wanted);
  return { ...kill, kill_policy: { grace_period: { nanoseconds } } };
}
