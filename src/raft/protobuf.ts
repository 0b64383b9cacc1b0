/**
 * The protobuf wire format, without reflection. Raft frames are small and frequent, and a general-purpose library
 * spends more time on them than the core does. As in proto3, fields that are zero, false or empty are omitted.
 */
import { ArchipelagoError } from '../base/index.ts';

const VARINT = 0;
const FIXED64 = 1;
const LENGTH_DELIMITED = 2;
const FIXED32 = 5;
/** Maximum size of a field, excluding any bytes or string payload. */
const FIELD_BYTES = 12;
/** Number of decoded names to cache, so that they are not decoded again for each frame. */
const MAX_NAMES = 32;
const SHORT_BYTES = 32;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });

export class ProtobufWriter {
  private bytes = new Uint8Array(4096);
  private at = 0;

  /** Writes an integer from 0 to 2^53 - 1. */
  counter(field: number, value: number): void {
    if (value === 0) return;
    this.reserve(FIELD_BYTES);
    this.varint(field * 8 + VARINT);
    this.varint(value);
  }

  flag(field: number, value: boolean): void {
    if (value) this.counter(field, 1);
  }

  text(field: number, value: string): void {
    if (value === '') return;
    // UTF-8 needs at most three bytes per UTF-16 code unit.
    this.reserve(FIELD_BYTES + 3 * value.length);
    const start = this.begin(field);
    if (!this.ascii(value)) this.at = start + encoder.encodeInto(value, this.bytes.subarray(start)).written;
    this.end(start);
  }

  blob(field: number, value: Uint8Array): void {
    const { byteLength } = value;
    if (byteLength === 0) return;
    this.reserve(FIELD_BYTES + byteLength);
    this.varint(field * 8 + LENGTH_DELIMITED);
    this.varint(byteLength);
    this.bytes.set(value, this.at);
    this.at += byteLength;
  }

  /** Reserves space for a non-protobuf header. The bytes are not cleared. */
  skip(count: number): void {
    this.reserve(count);
    this.at += count;
  }

  /** Appends already encoded fields or raw bytes. */
  fields(encoded: Uint8Array): void {
    this.reserve(encoded.byteLength);
    this.bytes.set(encoded, this.at);
    this.at += encoded.byteLength;
  }

  /** Bytes written since the last `take`. */
  get length(): number {
    return this.at;
  }

  /** Returns a copy of the bytes written from offset `start` on. */
  copyFrom(start: number): Uint8Array {
    return this.bytes.slice(start, this.at);
  }

  /** Starts a nested message. Pass the return value to `end`. */
  begin(field: number): number {
    this.reserve(FIELD_BYTES);
    this.varint(field * 8 + LENGTH_DELIMITED);
    // Reserve one byte for the length. `end` moves the payload if it needs more.
    return ++this.at;
  }

  end(start: number): void {
    const length = this.at - start;
    if (length < 0x80) {
      this.bytes[start - 1] = length;
      return;
    }
    let extra = 0;
    for (let rest = length; rest >= 0x80; rest = Math.floor(rest / 0x80)) extra++;
    this.reserve(extra);
    this.bytes.copyWithin(start + extra, start, this.at);
    this.at = start - 1;
    this.varint(length);
    this.at += length;
  }

  /** Returns a copy of the bytes written since the last call, and resets the writer. */
  take(): Uint8Array {
    const taken = this.copyFrom(0);
    this.at = 0;
    return taken;
  }

  /** Like `take`, but returns a view that is valid only until the next write. */
  takeView(): Uint8Array {
    const taken = this.bytes.subarray(0, this.at);
    this.at = 0;
    return taken;
  }

  /** Writes an ASCII string, or returns false for any other. For short names this is faster than `TextEncoder`. */
  private ascii(value: string): boolean {
    const { bytes } = this;
    for (let position = 0; position < value.length; position++) {
      const unit = value.charCodeAt(position);
      if (unit >= 0x80) return false;
      bytes[this.at++] = unit;
    }
    return true;
  }

  private varint(value: number): void {
    const { bytes } = this;
    while (value >= 0x80) {
      bytes[this.at++] = (value % 0x80) | 0x80;
      value = Math.floor(value / 0x80);
    }
    bytes[this.at++] = value;
  }

  private reserve(count: number): void {
    const needed = this.at + count;
    if (needed <= this.bytes.length) return;
    const larger = new Uint8Array(2 * needed);
    larger.set(this.bytes.subarray(0, this.at));
    this.bytes = larger;
  }
}

/** Reads protobuf fields. Throws `invalid-argument` for malformed input. */
export class ProtobufReader {
  private readonly bytes: Uint8Array;
  private at = 0;
  private limit: number;
  private wireType = VARINT;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.limit = bytes.length;
  }

  /** Offset of the next field, once the previous one has been read. */
  get position(): number {
    return this.at;
  }

  copy(start: number, end: number): Uint8Array {
    return copyOf(this.bytes, start, end);
  }

  /**
   * Returns the next field number, or 0 at the end of the message. The caller must read or skip the value before
   * calling it again.
   */
  next(): number {
    if (this.at >= this.limit) return 0;
    const tag = this.varint();
    if (tag < 8) throw unreadable('field number 0');
    this.wireType = tag & 7;
    return Math.floor(tag / 8);
  }

  /** Reads an integer up to 2^53 - 1. */
  counter(): number {
    this.expect(VARINT);
    return this.varint();
  }

  flag(): boolean {
    return this.counter() !== 0;
  }

  /** Reads a frequently repeated string through the name cache. */
  name(): string {
    const end = this.endOfValue();
    const { bytes, at: start } = this;
    this.at = end;
    for (const known of names) if (isSame(known.bytes, bytes, start, end)) return known.text;
    const copy = copyOf(bytes, start, end);
    const text = textOf(copy);
    if (names.length < MAX_NAMES) names.push({ bytes: copy, text });
    return text;
  }

  text(): string {
    const end = this.endOfValue();
    const text = textOf(this.bytes.subarray(this.at, end));
    this.at = end;
    return text;
  }

  /** Returns a copy, because the frame may be a slice of a large receive buffer that the log would keep alive. */
  blob(): Uint8Array<ArrayBuffer> {
    const end = this.endOfValue();
    const copy = copyOf(this.bytes, this.at, end);
    this.at = end;
    return copy;
  }

  /** Enters the nested message of the current field. Pass the return value to `leave`. */
  enter(): number {
    const outer = this.limit;
    this.limit = this.endOfValue();
    return outer;
  }

  leave(outer: number): void {
    this.limit = outer;
  }

  skip(): void {
    if (this.wireType === VARINT) this.varint();
    else if (this.wireType === LENGTH_DELIMITED) this.at = this.endOfValue();
    else if (this.wireType === FIXED64) this.at += 8;
    else if (this.wireType === FIXED32) this.at += 4;
    else throw unreadable(`wire type ${this.wireType}`);
    if (this.at > this.limit) throw unreadable('truncated');
  }

  private endOfValue(): number {
    this.expect(LENGTH_DELIMITED);
    const length = this.varint();
    const end = this.at + length;
    if (end > this.limit) throw unreadable('truncated');
    return end;
  }

  private varint(): number {
    const { bytes, limit } = this;
    const first = bytes[this.at] as number;
    if (first < 0x80 && this.at < limit) {
      this.at++;
      return first;
    }
    let value = 0;
    for (let factor = 1; ; factor *= 0x80) {
      if (this.at >= limit) throw unreadable('truncated');
      const byte = bytes[this.at++] as number;
      value += (byte & 0x7f) * factor;
      if (value > Number.MAX_SAFE_INTEGER) throw unreadable(`the number ${value}`);
      if (byte < 0x80) return value;
      // A 64-bit varint has at most ten bytes.
      if (factor > 2 ** 56) throw unreadable('an unterminated varint');
    }
  }

  private expect(wireType: number): void {
    if (this.wireType !== wireType) throw unreadable(`wire type ${this.wireType} instead of ${wireType}`);
  }
}

/** Cache of decoded member names, shared by the few groups in this process. */
const names: { readonly bytes: Uint8Array; readonly text: string }[] = [];

function isSame(known: Uint8Array, bytes: Uint8Array, start: number, end: number): boolean {
  if (known.length !== end - start) return false;
  for (let at = 0; at < known.length; at++) if (known[at] !== bytes[start + at]) return false;
  return true;
}

function copyOf(bytes: Uint8Array, start: number, end: number): Uint8Array<ArrayBuffer> {
  const length = end - start;
  const copy = new Uint8Array(length);
  // For a few bytes, creating a subarray costs more than a loop.
  if (length > SHORT_BYTES) copy.set(bytes.subarray(start, end));
  else for (let at = 0; at < length; at++) copy[at] = bytes[start + at] as number;
  return copy;
}

function textOf(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch (cause) {
    throw unreadable('text that is not UTF-8', cause);
  }
}

function unreadable(what: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError(
    'invalid-argument',
    `a Raft frame that cannot be read: ${what}`,
    cause === undefined ? {} : { cause },
  );
}
