/** Formats a Python module of `TypedDict` classes. */

export interface Field {
  readonly name: string;
  readonly type: string;
  readonly isRequired: boolean;
}

interface TypedDict {
  readonly name: string;
  readonly base?: string;
  readonly comment?: string;
  readonly fields: readonly Field[];
}

/** The keywords of Python that are names of fields. */
const KEYWORDS = new Set(['in', 'not', 'or', 'from']);

export class PythonModule {
  private readonly header: string;
  /** By name, each after those that it refers to. */
  private readonly classes = new Map<string, string>();

  constructor(subject: string, header: string) {
    this.header = `"""${subject}, generated from protocol/ by \`npm run generate -- python\`."""\n\n${header}`;
  }

  /** Returns the name. Throws if a different class has it. */
  addClass(typedDict: TypedDict): string {
    const { name } = typedDict;
    const text = formatClass(typedDict);
    if ((this.classes.get(name) ?? text) !== text)
      throw new Error(`two different types are called ${name}: give one of them another name`);
    this.classes.set(name, text);
    return name;
  }

  format(): string {
    return `${[this.header, ...this.classes.values()].join('\n\n\n')}\n`;
  }
}

function formatClass({ name, base = 'TypedDict', comment, fields }: TypedDict): string {
  const annotate = ({ type, isRequired }: Field) => (isRequired ? `Required[${type}]` : type);
  if (fields.some((field) => KEYWORDS.has(field.name))) {
    const entries = fields.map((field) => `        "${field.name}": ${annotate(field)},\n`);
    return `${name} = TypedDict(\n    "${name}",\n    {\n${entries.join('')}    },\n    total=False,\n)`;
  }
  return [
    `class ${name}(${base}, total=False):`,
    ...(comment === undefined ? [] : [`    """${comment}"""\n`]),
    ...fields.map((field) => `    ${field.name}: ${annotate(field)}`),
  ].join('\n');
}

export function formatLiteral(values: readonly unknown[]): string {
  const format = (value: unknown) => (value === true ? 'True' : JSON.stringify(value));
  return `Literal[${values.map(format).join(', ')}]`;
}

export function formatUnion(types: readonly string[]): string {
  return [...new Set(types)].join(' | ');
}

export function toClassName(field: string): string {
  return field[0]!.toUpperCase() + field.slice(1);
}
