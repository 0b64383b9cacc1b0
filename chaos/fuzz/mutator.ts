/** Damages valid samples. Each method changes its argument with the given probability, and otherwise returns it. */
import { Prng } from '../../src/base/index.ts';

const USUALLY = 0.95;
const BOUNDARY_BITS = [0, 1, 3, 7, 8, 10, 12, 15, 16, 20, 24, 25, 30, 31, 32, 40, 52, 53, 63, 64];
const INHERITED_NAMES = ['__proto__', 'constructor', 'toString', 'length'];
const TOKENS = [
  ...INHERITED_NAMES,
  ...'\0\n\r\t "\'\\/*?:;,.-=%&<>[]{}#$0é\ufeff\u2028😀',
  ...[
    '',
    '\r\n',
    '\ud800',
    '-1',
    '1e999',
    'ffffffffffffffff',
    '${',
    '"Sid":"",',
    '&#0;',
    '<!--',
    '<![CDATA[',
    '<?',
    '<a>',
    ' a="',
  ],
];
/** Stands for nested lists that `JSON.parse` accepts, and that overflow the stack of a recursive consumer. */
const DEEP = '(deep)';
const DEEP_JSON = '['.repeat(9000) + ']'.repeat(9000);
const VALUES: unknown[] = [null, true, false, 0, -1, 0.5, 1e308, '', [], {}, [null], { toString: 0 }, DEEP];

type Container = Record<string, unknown>;

export class Mutator extends Prng {
  /** False while the input is still a valid sample. */
  hasMutated = false;

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!;
  }

  /** Returns 1 to `max` results of `create`. */
  several<Item>(max: number, create: (place: number) => Item): Item[] {
    return Array.from({ length: 1 + this.below(max) }, (_, place) => create(place));
  }

  /** Cuts a stream into the pieces in which it arrives. */
  split(stream: Buffer): Buffer[] {
    const cuts = this.several(6, () => this.below(stream.length + 1)).flatMap((at) => [at, at + this.below(3)]);
    const ends = [...cuts.sort((a, b) => a - b), stream.length];
    return ends.map((end, place) => stream.subarray(ends[place - 1] ?? 0, end)).filter(({ length }) => length > 0);
  }

  /** The result is an integer from 0 to 2^64. */
  number(value: number, probability = USUALLY): number {
    return this.mutate(value, probability, (current) => Number(this.nearBoundary(BigInt(Math.trunc(current)))));
  }

  /** Drops, repeats or moves items. */
  list<Item>(items: readonly Item[], probability = USUALLY): readonly Item[] {
    return this.mutate(items, probability, (current) => {
      const at = this.below(current.length + 1);
      const rest = this.chance(0.6) ? current.toSpliced(at, 1) : current;
      return this.chance(0.3) ? rest : rest.toSpliced(this.below(rest.length + 1), 0, ...current.slice(at, at + 1));
    });
  }

  /** Always returns a copy. */
  bytes(sample: Uint8Array, probability = USUALLY): Buffer {
    return this.mutate<Buffer>(Buffer.from(sample), probability, (bytes) => {
      // Headers and trailers have most of the lengths.
      const distance = this.below(Math.min(bytes.length, this.pick([32, 128, Infinity, Infinity])) + 1);
      const position = this.chance(0.7) ? distance : bytes.length - distance;
      const width = this.pick([1, 1, 2, 4, 8]);
      const at = this.chance(0.5) ? position - (position % width) : position;
      const other = bytes.subarray(this.below(bytes.length + 1)).subarray(0, this.pick([width, 64]));
      const splice = (count: number, insert: Uint8Array = Buffer.of()) =>
        Buffer.concat([bytes.subarray(0, at), insert, bytes.subarray(at + count)]);
      if (this.chance(0.5)) {
        const field = BigInt(`0x0${bytes.toString('hex', at, at + width)}`);
        return splice(width, bigEndian(width, this.nearBoundary(field)));
      }
      return this.pick([
        () => splice(1, Buffer.of((bytes[at] ?? 0) ^ (1 << this.below(8)))),
        () => splice(1, Buffer.of(this.below(16))),
        () => splice(other.length, other),
        () => splice(0, other),
        // Enlarges a varint.
        () => splice(0, Buffer.alloc(1 + this.below(10), 0xff)),
        () => splice(this.pick([width, bytes.length])),
      ])();
    });
  }

  text(sample: string, probability = USUALLY): string {
    return this.mutate(sample, probability, (text) => {
      const words: string[] = text.match(this.pick([/\w+|./gs, /\w+|./gs, /<[^<>]*>|[^<\n]+\n?|./gs])) ?? [''];
      const at = this.below(words.length);
      const token = this.chance(0.6) ? this.pick(TOKENS) : this.pick(words);
      if (/^\d{1,15}$/.test(words[at]!) && this.chance(0.7)) words[at] = String(this.number(Number(words[at]), 1));
      // A long repetition exposes an expression that backtracks.
      else if (this.chance(0.05)) words[at] += ''.padEnd(this.pick([300, 5000, 60_000]), token);
      else if (this.chance(0.03)) words.length = at;
      else words.splice(at, this.below(3), token);
      return words.join('');
    });
  }

  /** Returns the text of a document in which members were changed, added or removed. Most results are valid JSON. */
  json(sample: unknown, probability = USUALLY): string {
    const json = this.mutate(JSON.stringify(sample), probability, (text) => {
      const root = { document: JSON.parse(text) };
      const members = membersOf(root);
      const [parent, key] = this.pick(members);
      const [otherParent, otherKey] = this.pick(members);
      const value = this.chance(0.2) ? structuredClone(otherParent[otherKey]) : this.changeValue(parent[key]);
      const name = this.chance(0.15) ? this.pick([otherKey, ...INHERITED_NAMES]) : key;
      Object.defineProperty(parent, Array.isArray(parent) ? key : name, { value, enumerable: true });
      return JSON.stringify(root.document ?? null);
    });
    return this.text(json, probability / 10).replace(`"${DEEP}"`, DEEP_JSON);
  }

  private changeValue(value: unknown): unknown {
    if (this.chance(0.1)) return undefined;
    if (this.chance(0.3)) return this.pick([...VALUES, ...INHERITED_NAMES]);
    if (typeof value === 'number') return this.number(value, 1);
    if (typeof value === 'string') return this.text(value, 1);
    if (Array.isArray(value) && JSON.stringify(value).length < 1000 && this.chance(0.1))
      return Array(101).fill(value[0]);
    return Array.isArray(value) ? this.list(value, 1) : this.pick([!value, [value], null]);
  }

  private nearBoundary(value: bigint): bigint {
    const boundary = this.chance(0.3) ? value : 1n << BigInt(this.pick(BOUNDARY_BITS));
    return this.chance(0.1) ? 0n : BigInt.asUintN(64, boundary + BigInt(this.below(3) - 1));
  }

  private mutate<Value>(sample: Value, probability: number, change: (value: Value) => Value): Value {
    if (!this.chance(probability)) return sample;
    this.hasMutated = true;
    return this.mutate(change(sample), 0.3, change);
  }
}

function membersOf(value: unknown): [parent: Container, key: string][] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, member]) => [[value as Container, key], ...membersOf(member)]);
}

/** Encodes the lowest `width` bytes of each value. */
export function bigEndian(width: number, ...values: (number | bigint)[]): Buffer {
  const digits = values.map((value) => BigInt.asUintN(8 * width, BigInt(value)).toString(16));
  return Buffer.from(digits.map((each) => each.padStart(2 * width, '0')).join(''), 'hex');
}
