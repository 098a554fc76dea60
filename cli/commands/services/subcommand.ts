/** What the subcommands of `mesozoo service` and `mesozoo config` have in common. */
import { type Command, InvalidArgumentError } from 'commander';
import { parseInteger } from '../../core/arguments.ts';

export const detachOption = ['-d, --detach', 'return as soon as the change is accepted'] as const;

/** Each example is the text that follows the subcommand's name. */
export function addSubcommand(
  parent: Command,
  name: string,
  description: string,
  examples: readonly string[],
): Command {
  const lines = examples.map((rest) => `  mesozoo ${parent.name()} ${name} ${rest}`.trimEnd());
  return parent
    .command(name)
    .description(description)
    .addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
}

export function parseNonNegative(text: string): number {
  const value = parseInteger(text);
  if (value < 0) throw new InvalidArgumentError('Expected 0 or more.');
  return value;
}
