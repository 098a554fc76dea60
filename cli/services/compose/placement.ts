/**
 * `deploy.placement`. Compose has one host and ignores it. A cluster has several, and a service
 * must not run on one that its file excludes.
 */
import type { z } from 'zod';
import { allowKeys, amount, type Fragment, type RuleContext, texts } from './rule.ts';

export const placement = allowKeys({ constraints: texts, max_replicas_per_node: amount });

export function translatePlacement(
  { constraints = [], max_replicas_per_node: max = 0 }: z.output<typeof placement>,
  context: RuleContext,
): Fragment[] {
  const { service, refuse } = context;
  if (max > 0 && (service.scale ?? service.deploy?.replicas ?? 1) > max)
    refuse(
      'not supported: all instances run on one host, so remove it, or have fewer replicas',
      'placement',
      'max_replicas_per_node',
    );
  return constraints.map((text, index) => translateConstraint(text, index, context));
}

/** A node's labels are an agent's attributes. */
function translateConstraint(
  text: string,
  index: number,
  { name, note, refuse }: RuleContext,
): Fragment {
  const [, subject = '', operator, value] =
    /^\s*([\w.-]+)\s*([=!]=)\s*(\S.*?)\s*$/.exec(text) ?? [];
  if (subject === 'node.role') {
    note('node.role is ignored, because agents have no roles', name);
    return {};
  }
  // Every agent runs on Linux.
  if (subject === 'node.platform.os' && (operator === '==') === (value === 'linux')) return {};
  const attribute = /^node\.(?:(hostname)|labels\.(.+))$/.exec(subject)?.slice(1).find(Boolean);
  if (attribute === undefined)
    return refuse(
      'not supported: compare node.hostname or node.labels.NAME, with == or !=',
      'placement',
      'constraints',
      index,
    );
  const because = `the Compose file requires ${text}`;
  return { constraints: [{ attribute, [operator === '==' ? 'equals' : 'not']: value, because }] };
}
