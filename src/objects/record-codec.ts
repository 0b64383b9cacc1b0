/**
 * The stored form of a record in the object index: a version byte, followed by protobuf. A field that earlier versions
 * may ignore is optional; a record that they must not read gets a new version. Counters and times are doubles, which
 * represent them exactly.
 */
import protobuf from 'protobufjs/light.js';
import { ArchipelagoError } from '../base/index.ts';

export interface RecordCodec<Record> {
  encode(record: Record, version?: number): Uint8Array;
  /** The result inherits its defaults from its prototype, which spreading and JSON ignore: copy each field. */
  decode(bytes: Uint8Array, start?: number, end?: number): Record;
}

/** protobufjs encodes a lone surrogate in a short string as invalid UTF-8, which its own decoder refuses. */
class RecordWriter extends protobuf.BufferWriter {
  override string(value: string): protobuf.Writer {
    return super.string(value.toWellFormed());
  }
}

/** `what` names the record in errors. `messages` are the types that `fields` refer to. */
export function recordCodec<Record extends object>(
  what: string,
  fields: protobuf.IType['fields'],
  { messages = {}, newestVersion = 1 }: { messages?: { [name: string]: protobuf.IType }; newestVersion?: number } = {},
): RecordCodec<Record> {
  const type = protobuf.Root.fromJSON({ nested: { ...messages, Record: { fields } } }).lookupType('Record');
  return {
    encode: (record, version = 1) => type.encode(record as object, new RecordWriter().uint32(version)).finish(),
    decode(bytes, start = 0, end = bytes.length) {
      const version = bytes[start] ?? 0;
      if (version < 1 || version > newestVersion)
        throw new ArchipelagoError('unsupported-version', `a stored ${what} record has version ${bytes[start]}`);
      try {
        const reader = protobuf.Reader.create(bytes);
        reader.pos = start + 1;
        reader.len = end;
        return type.decode(reader) as unknown as Record;
      } catch (cause) {
        throw new ArchipelagoError('corrupt', `a stored ${what} record cannot be decoded`, { cause });
      }
    },
  };
}

/** protobufjs does not decode an empty field as a `Uint8Array`. */
export function encodeBytes(bytes: Uint8Array, encoding: 'hex' | 'base64' = 'hex'): string {
  return (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes)).toString(encoding);
}
