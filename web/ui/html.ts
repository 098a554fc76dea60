/**
 * Binds htm to Preact. Components are tagged templates, so the browser runs them without a JSX
 * compiler.
 */
import htm from 'htm';
import { type ComponentChild, h, type VNode } from 'preact';

/**
 * htm's types describe its CommonJS build, where the function is a field. Browsers and Node load
 * the ES module.
 */
const template = htm as unknown as typeof htm.default;

export const html = template.bind(h) as (
  strings: TemplateStringsArray,
  ...values: unknown[]
) => VNode;

export type Content = ComponentChild;

/** Joins the names whose value is true into a class attribute. */
export function classes(names: Readonly<Record<string, boolean>>): string {
  return Object.keys(names)
    .filter((name) => names[name])
    .join(' ');
}
