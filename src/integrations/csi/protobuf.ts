/**
 * Protobuf messages declared as values: each is declared once with its field numbers, and its TypeScript type is
 * inferred.
 */
import protobuf from 'protobufjs/light.js';

/** The wire type of a field. `Value` is the decoded type; an absent field decodes as empty, 0, false or null. */
export interface Kind<Value> {
  readonly type: string;
  readonly rule?: 'repeated' | 'map';
  /** Used only for type inference. */
  readonly value?: Value;
}

type Fields = Readonly<Record<string, readonly [number: number, kind: Kind<unknown>]>>;
type ValueOf<F extends Fields> = { -readonly [Name in keyof F]: F[Name][1] extends Kind<infer Value> ? Value : never };

export const TEXT: Kind<string> = { type: 'string' };
export const FLAG: Kind<boolean> = { type: 'bool' };
/** Also used for enums, which have the same wire encoding. */
export const INT32: Kind<number> = { type: 'int32' };
export const INT64: Kind<number> = { type: 'int64' };
export const TEXTS: Kind<Record<string, string>> = { type: 'string', rule: 'map' };

export function list<Value>(kind: Kind<Value>): Kind<NonNullable<Value>[]> {
  return { type: kind.type, rule: 'repeated' };
}

const root = new protobuf.Root();
const READABLE = { longs: Number, defaults: true };

export interface Message<Value> extends Kind<Value | null> {
  encode(value: Partial<Value>): Buffer;
  decode(bytes: Buffer): Value;
}

export function message<F extends Fields>(name: string, fields: F): Message<ValueOf<F>> {
  const type = new protobuf.Type(name);
  for (const [field, [number, { type: kind, rule }]] of Object.entries(fields)) {
    type.add(
      rule === 'map'
        ? new protobuf.MapField(field, number, 'string', kind)
        : new protobuf.Field(field, number, kind, rule),
    );
  }
  root.add(type);
  return {
    type: name,
    encode: (value) => Buffer.from(type.encode(type.fromObject(value)).finish()),
    decode: (bytes) => type.toObject(type.decode(bytes), READABLE) as ValueOf<F>,
  };
}
