/** Stateless validation of operator API calls. */

import { expecting } from '#actors/shared/http/calls.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { decodeMessage, type MediaType } from '#protocol/mesos/codec/codec.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { validateMesosId } from '#protocol/mesos/name-validation.ts';
import { messages } from '#protocol/mesos/schema/agent.ts';
import type { Call } from './exchange.ts';

/** Both limits are Mesos'. */
const ID_BYTES_MAX = 242;
const DEPTH_MAX = 32;

/** Decodes a call and checks that it has a type and the matching payload. Throws BAD_REQUEST. */
export function decodeValidCall(bytes: Uint8Array, mediaType: MediaType) {
  const call = decodeMessage('agent.Call', bytes, mediaType);
  const error = validateCall(call);
  if (error !== undefined)
    throw new MesozooError('BAD_REQUEST', `Failed to validate agent::Call: ${error}`);
  return { ...call, type: call.type! };
}

function validateCall(call: Call): string | undefined {
  if (call.type === undefined) return expecting('type');
  const field = call.type.toLowerCase() as Exclude<keyof Call, 'type'>;
  if (!(field in messages['agent.Call']) || field === 'get_containers' || field === 'prune_images')
    return undefined;
  if (call[field] === undefined) return expecting(field);
  const { container_id: id, command } = call[field] as Partial<Mesos<'agent.Call.LaunchContainer'>>;
  const ofId = id && validateContainerId(id);
  if (ofId) return `'${field}.container_id' is invalid: ${ofId}`;
  if (field.includes('_nested_') && id!.parent === undefined)
    return expecting(`${field}.container_id.parent`);
  if (field === 'attach_container_input') return validateInput(call[field]!);
  const ofCommand = command && validateCommand(command);
  return ofCommand && `'${field}.command' is invalid: ${ofCommand}`;
}

function validateContainerId(
  { value, parent }: Mesos<'ContainerID'>,
  depth = 1,
): string | undefined {
  if (Buffer.byteLength(value) > ID_BYTES_MAX)
    return `ID must not be greater than ${ID_BYTES_MAX} characters`;
  const ofAnyId = validateMesosId(value);
  if (ofAnyId !== undefined) return ofAnyId;
  if (/[. ]/.test(value)) return `'ContainerID.value' '${value}' contains invalid characters`;
  if (depth > DEPTH_MAX) return `Containers must not be nested more than ${DEPTH_MAX} deep`;
  const ofParent = parent && validateContainerId(parent, depth + 1);
  return ofParent && `'ContainerID.parent' is invalid: ${ofParent}`;
}

function validateCommand(command: Mesos<'CommandInfo'>): string | undefined {
  const words = [command.value ?? '', ...(command.arguments ?? [])];
  for (const { name, value } of command.environment?.variables ?? []) {
    if (value === undefined)
      return `Environment variable '${name}' of type 'VALUE' must have a value set`;
    if (!/^[^=]+$/.test(name)) return `'${name}' is not a valid environment variable name`;
    words.push(name, value);
  }
  const all = words.join(' ');
  if (all.length > limits.taskRequestBytes)
    return `It must not be longer than ${limits.taskRequestBytes} characters`;
  return all.includes('\0') ? 'It must not contain null bytes' : undefined;
}

function validateInput({
  type,
  container_id,
  process_io: io,
}: Mesos<'agent.Call.AttachContainerInput'>): string | undefined {
  if (type === undefined) return expecting('attach_container_input.type');
  if (type === 'UNKNOWN') return "'attach_container_input.type' is unknown";
  if (type === 'CONTAINER_ID')
    return container_id ? undefined : expecting('attach_container_input.container_id');
  if (io === undefined) return expecting('attach_container_input.process_io');
  if (io.type === 'DATA') {
    if (io.data?.type !== 'STDIN') return "Expecting 'process_io.data.type' to be 'STDIN'";
    return io.data.data === undefined ? expecting('process_io.data.data') : undefined;
  }
  if (io.type !== 'CONTROL') return expecting('process_io.type');
  if (io.control?.type === 'HEARTBEAT') return undefined;
  if (io.control?.type !== 'TTY_INFO') return expecting('process_io.control.type');
  return io.control.tty_info?.window_size ? undefined : expecting('tty_info.window_size');
}
