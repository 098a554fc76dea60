/**
 * Generates the Python module's types of replies. Replies are not validated at run time, so their
 * schemas are TypeScript's interfaces, and the compiler reads them for us.
 */
import { join, resolve } from 'node:path';
import {
  API,
  type Checker,
  type Symbol as Property,
  SymbolFlags,
  type Type,
  TypeFlags,
} from 'typescript/sync';
import { taskStates } from '../../protocol/tasks/task-states.ts';
import { formatLiteral, formatUnion, PythonModule, toClassName } from './module.ts';

const root = resolve(import.meta.dirname, '../..');

/** The types that the module returns: each one's file, its name there, and its name in Python. */
const REPLIES = [
  ['task-views.ts', 'TaskView', 'Task'],
  ['task-completion.ts', 'TaskSummary', 'Result'],
  ['task-ends.ts', 'TaskEnd', 'End'],
] as const;
/** By the name of a field. */
const FIXED_TYPES: Readonly<Record<string, string>> = {
  state: 'State',
  // A later release may add reasons, fields of a request, and kinds of resources.
  reason: 'str',
  request: 'dict[str, Any]',
  resources: 'dict[str, Any]',
  // Any JSON.
  result: 'Any',
  progress: 'Any',
};
const CLASS_NAMES: Readonly<Record<string, string>> = { ArrayView: 'ArrayCounts' };
/** TypeScript has one type of number. These fields can have fractions. */
const FRACTIONAL = /(Seconds|MiB)$/;

const HEADER = `from typing import Any, Literal, Required, TypedDict

State = ${formatLiteral(taskStates)}`;

export function formatReplyTypes(): string {
  const module = new PythonModule('The types of replies', HEADER);
  const api = new API({ cwd: root });
  try {
    // The whole project would take ten times as long to load.
    const config = join(import.meta.dirname, 'tsconfig.json');
    const { program, checker } = api
      .createSnapshot({ openProjects: [config] })
      .getConfiguredProject(config)!;
    for (const [file, exported, name] of REPLIES) {
      const source = program.getSourceFile(join(root, 'protocol/tasks', file))!;
      const symbol = checker.getMemberInModuleExports(
        checker.getSymbolAtLocation(source)!,
        exported,
      )!;
      new Translator(module, checker).addClass(checker.getDeclaredTypeOfSymbol(symbol), name);
    }
  } finally {
    api.close();
  }
  return module.format();
}

class Translator {
  private readonly module: PythonModule;
  private readonly checker: Checker;

  constructor(module: PythonModule, checker: Checker) {
    this.module = module;
    this.checker = checker;
  }

  addClass(type: Type, name: string): string {
    const fields = this.checker.getPropertiesOfType(type).map((property) => ({
      name: property.name,
      type: this.formatProperty(property, name),
      isRequired: (property.flags & SymbolFlags.Optional) === 0,
    }));
    return this.module.addClass({
      name,
      fields: fields.toSorted((a, b) => a.name.localeCompare(b.name, 'en')),
    });
  }

  private formatProperty(property: Property, owner: string): string {
    // The state of a notification is not that of a task.
    const fixed = owner === 'Notification' ? undefined : FIXED_TYPES[property.name];
    return fixed ?? this.formatType(this.checker.getTypeOfSymbol(property)!, property.name);
  }

  private formatType(type: Type, field: string): string {
    const { checker } = this;
    if (type.isUnionType()) {
      const members = type.getTypes().filter(({ flags }) => (flags & TypeFlags.Undefined) === 0);
      if (members.every((member) => member.isStringLiteralType()))
        return formatLiteral(members.map(({ value }) => value).sort());
      return formatUnion(members.map((member) => this.formatType(member, field)));
    }
    if (type.flags & TypeFlags.StringLike) return 'str';
    if (type.flags & TypeFlags.BooleanLike) return 'bool';
    if (type.flags & TypeFlags.NumberLike) return FRACTIONAL.test(field) ? 'float' : 'int';
    if (type.isTypeReference() && checker.isArrayLikeType(type)) {
      const items = checker.getTypeArguments(type).map((item) => this.formatType(item, field));
      return `list[${formatUnion(items)}]`;
    }
    const [index] = checker.getIndexInfosOfType(type);
    if (index !== undefined) return `dict[str, ${this.formatType(index.valueType, field)}]`;
    const declared = type.getSymbol()?.name ?? '__type';
    const name = declared.startsWith('__') ? `${toClassName(field)}Entry` : declared;
    return this.addClass(type, CLASS_NAMES[name] ?? name.replace(/View$/, ''));
  }
}
