/**
 * The schema of Mesos' `FrameworkInfo`, which a framework sends in SUBSCRIBE and UPDATE_FRAMEWORK.
 */
import { z } from 'zod';
import { labels, roleName } from '../resources/mesos-resources.ts';
import { DEFAULT_ROLE, normalizeRole } from '../resources/role-names.ts';
import { offerConstraints } from './offer-constraints.ts';

/** A framework id is used as a znode name. */
export const frameworkId = z.object({
  value: z
    .string()
    .regex(
      /^(?!\.\.?$)[^/\\\p{C}\ufff0-\u{10ffff}]{1,255}$/u,
      'an id without "/" and "\\", at most 255, not "." or ".."',
    ),
});

const YEAR_SECONDS = 31_536_000;
const atMostAYear = (seconds: number) => Math.min(seconds, YEAR_SECONDS);

/** MessagePack and protobuf can encode Infinity; clamp it to a finite number. */
export const withoutInfinity = (seconds: unknown) =>
  typeof seconds === 'number'
    ? Math.max(-Number.MAX_VALUE, Math.min(seconds, Number.MAX_VALUE))
    : seconds;

export const ROLES_MAX = 64;
export const roleNames = z
  .array(roleName)
  .max(ROLES_MAX)
  .superRefine((names, context) => {
    const roles = names.map(normalizeRole);
    for (const [index, role] of roles.entries())
      if (roles.indexOf(role) < index)
        context.addIssue({ code: 'custom', path: [index], message: 'the role is named twice' });
  });
export const NOT_BOTH = { path: ['role'], message: 'give either "role" or "roles", not both' };

const minQuantities = z.object({
  quantities: z.record(z.string().max(64), z.object({ value: z.number().min(0) })),
});
/** The framework wants only offers that contain all quantities of at least one entry. */
const offerFilters = z.object({
  min_allocatable_resources: z
    .object({ quantities: z.array(minQuantities).max(32).default([]) })
    .optional(),
});

export const frameworkInfo = z
  .object({
    user: z.string().max(64),
    name: z.string().max(256),
    id: frameworkId.optional(),
    /**
     * Seconds for which the tasks of a disconnected framework are kept. Huge values, meant as
     * "forever", are capped at one year.
     */
    failover_timeout: z
      .preprocess(withoutInfinity, z.number().min(0))
      .transform(atMostAYear)
      .default(0),
    checkpoint: z.boolean().optional(),
    role: roleName.optional(),
    roles: roleNames.optional(),
    hostname: z.string().max(256).optional(),
    principal: z.string().max(256).optional(),
    webui_url: z.string().max(2048).optional(),
    capabilities: z
      .array(z.object({ type: z.string().max(64) }))
      .max(64)
      .optional(),
    labels: labels.optional(),
    offer_filters: z.record(roleName, offerFilters).optional(),
  })
  .refine(({ role, roles = [] }) => role === undefined || roles.length === 0, NOT_BOTH);
export type FrameworkInfo = z.output<typeof frameworkInfo>;
/** A framework info in which fields with defaults may be omitted. */
export type FrameworkInfoInput = z.input<typeof frameworkInfo>;

/** As in Mesos, a MULTI_ROLE framework that lists no roles has none, and receives no offers. */
export function getFrameworkRoles({
  role,
  roles = [],
  capabilities = [],
}: FrameworkInfoInput): readonly string[] {
  if (roles.length > 0) return roles.map(normalizeRole);
  const isInNone = role === undefined && capabilities.some(({ type }) => type === 'MULTI_ROLE');
  return isInNone ? [] : [normalizeRole(role ?? DEFAULT_ROLE)];
}

/** The body of SUBSCRIBE and UPDATE_FRAMEWORK. */
export const frameworkDescription = z
  .object({
    framework_info: frameworkInfo,
    /** The framework's roles that should get no offers for now. */
    suppressed_roles: roleNames.optional(),
    offer_constraints: offerConstraints.optional(),
  })
  .superRefine(({ framework_info, suppressed_roles = [], offer_constraints }, context) => {
    const roles = getFrameworkRoles(framework_info);
    const message = `the framework is not in this role: it is in ${roles.join(', ') || 'none'}`;
    const check = (name: string, ...path: PropertyKey[]) => {
      if (!roles.includes(normalizeRole(name))) context.addIssue({ code: 'custom', path, message });
    };
    for (const [index, name] of suppressed_roles.entries()) check(name, 'suppressed_roles', index);
    for (const name of Object.keys(offer_constraints?.role_constraints ?? {}))
      check(name, 'offer_constraints', 'role_constraints', name);
  });
export type FrameworkDescription = z.output<typeof frameworkDescription>;
