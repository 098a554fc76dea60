/**
 * Schemas for an agent's operator-declared resources and attributes. The agent parses them, and
 * `mesozoo up` validates them beforehand.
 */
import { z } from 'zod';
import { isCustomName } from '#protocol/resources/names.ts';

/** Custom resources in Mesos syntax, such as `licence:3;token:0.5`. */
export const customResources = z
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
  .refine((resources) => Object.keys(resources).every(isCustomName), {
    message: 'cpus, mem, disk, gpus and ports have their own options',
  });

/** Attributes in Mesos syntax, such as `rack:a;zone:b`. */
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
  )
  // MessagePack decoding would rename it.
  .refine((all) => !Object.hasOwn(all, '__proto__'), 'the name __proto__ is reserved');

/** The program need not exist yet: it may be on the very mount that it checks. */
export const healthCheck = z
  .string()
  .regex(/^\/\S+$/, 'expected the absolute path of a program, without arguments');
