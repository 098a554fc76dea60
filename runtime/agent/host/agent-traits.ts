/** What an operator says of an agent beside what its machine has: read by the agent, and checked before by `mesozoo up`. */
import { z } from 'zod';
import { isOwnName } from '../../../protocol/resources/names.ts';

/** `licence:3;token:0.5`, as Mesos writes resources: names of one's own. */
export const ownResources = z
  .string()
  .regex(
    /^[^:;]+:\d+(\.\d+)?(;[^:;]+:\d+(\.\d+)?)*$/,
    'names and amounts, for example licence:3;token:5',
  )
  .transform((value) =>
    Object.fromEntries(
      value.split(';').map((pair): [string, number] => {
        const [name, amount] = pair.split(':') as [string, string];
        return [name.trim(), Number(amount)];
      }),
    ),
  )
  .refine((own) => Object.keys(own).every(isOwnName), {
    message: 'cpus, mem, disk, gpus and ports have arguments of their own',
  });

/** `rack:a;zone:b`, as Mesos writes attributes. */
export const attributes = z
  .string()
  .regex(/^[^:;]+:[^:;]*(;[^:;]+:[^:;]*)*$/, 'attributes, for example rack:a;zone:b')
  .transform((value) =>
    Object.fromEntries(
      value.split(';').map((pair): [string, string] => {
        const [name, content] = pair.split(':') as [string, string];
        return [name.trim(), content.trim()];
      }),
    ),
  );
