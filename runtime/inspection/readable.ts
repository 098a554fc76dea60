/**
 * Converts contexts and payloads to human-readable JSON. Values that JSON cannot represent become
 * descriptive strings, and oversized values are truncated with a marker. Returns a copy, and does
 * not throw for anything that a chart can hold.
 */

const STRING_MAX = 4096;
const ITEMS_MAX = 100;
const DEPTH_MAX = 8;
/**
 * The total number of nested values, so that a context that references a large object graph is
 * shown only in part.
 */
const NODES_MAX = 5000;
/** No chart should hold secrets. This redacts any that one holds by mistake. */
const SECRET = /secret|passw|token|digest|credential|authorization|private.?key/i;

export function toReadableJson(value: unknown): unknown {
  return new JsonConverter().result(value, 0);
}

class JsonConverter {
  private nodes = 0;
  private readonly ancestors = new Set<object>();

  result(value: unknown, depth: number): unknown {
    this.nodes += 1;
    if (this.nodes > NODES_MAX) return '(cut)';
    switch (typeof value) {
      case 'string':
        return truncateString(value);
      case 'number':
        return Number.isFinite(value) ? value : `(${value})`;
      case 'boolean':
        return value;
      case 'undefined':
        return '(undefined)';
      case 'bigint':
        return `${value}n`;
      case 'symbol':
        return `(${String(value)})`;
      case 'function':
        return `(function ${value.name || 'without a name'})`;
      default:
        return value === null ? null : this.convertObject(value as object, depth);
    }
  }

  private convertObject(value: object, depth: number): unknown {
    if (this.ancestors.has(value)) return '(circular)';
    if (depth >= DEPTH_MAX) return '(cut: nested too deeply)';
    this.ancestors.add(value);
    const result = this.convertByType(value, depth + 1);
    this.ancestors.delete(value);
    return result;
  }

  private convertByType(value: object, depth: number): unknown {
    if (Array.isArray(value)) return this.convertItems(value, value.length, depth);
    if (value instanceof Date) return Number.isNaN(value.getTime()) ? '(no date)' : value.toJSON();
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer)
      return `(${value.byteLength} bytes)`;
    if (value instanceof Set) return { '(Set)': this.convertItems(value, value.size, depth) };
    if (value instanceof Map) return { '(Map)': this.convertEntries(value, value.size, depth) };
    if (value instanceof Error) return { name: value.name, message: truncateString(value.message) };
    const names = Object.keys(value);
    const fields = names.map((name) => [name, (value as Record<string, unknown>)[name]] as const);
    return this.convertEntries(fields, names.length, depth);
  }

  private convertItems(items: Iterable<unknown>, count: number, depth: number): unknown[] {
    const result: unknown[] = [];
    for (const item of items) {
      if (result.length === ITEMS_MAX) {
        result.push(`(cut: ${count - ITEMS_MAX} more)`);
        break;
      }
      result.push(this.result(item, depth));
    }
    return result;
  }

  private convertEntries(
    entries: Iterable<readonly [unknown, unknown]>,
    count: number,
    depth: number,
  ): Record<string, unknown> {
    // No prototype, so that keys such as `__proto__` are ordinary fields.
    const result: Record<string, unknown> = Object.create(null);
    let entryCount = 0;
    for (const [key, value] of entries) {
      if (entryCount === ITEMS_MAX) {
        result['(cut)'] = `${count - ITEMS_MAX} more`;
        break;
      }
      entryCount += 1;
      const name = typeof key === 'string' ? key : JSON.stringify(this.result(key, depth));
      result[name] = SECRET.test(name) ? '(hidden)' : this.result(value, depth);
    }
    return result;
  }
}

function truncateString(value: string): string {
  if (value.length <= STRING_MAX) return value;
  return `${value.slice(0, STRING_MAX)} (cut: ${value.length - STRING_MAX} more characters)`;
}
