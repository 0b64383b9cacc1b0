/**
 * The record of a volume's writer, as headers and journals store it. `volume/writers/rule.ts` explains its use. All
 * integers are big-endian:
 *
 *      0  8  epoch of the term
 *      8  8  count of the term
 *     16  8  id of the client
 *     24  1  length of the node's name
 *     25     name of the client's node, ASCII
 */
import { assert, writeCounter } from '../../base/index.ts';

/** A period in which at most one client changes a volume. With the epoch, a term that a log has lost never returns. */
export interface Term {
  readonly epoch: number;
  readonly count: number;
}

export interface WriterRecord {
  readonly term: Term;
  readonly client: number;
  readonly node: string;
}

export const WRITER_FIXED_BYTES = 25;

export function writerBytes({ node }: WriterRecord): number {
  return WRITER_FIXED_BYTES + node.length;
}

/** Returns the offset after the record. */
export function writeWriter(view: DataView, at: number, { term, client, node }: WriterRecord): number {
  const name = new TextEncoder().encode(node);
  assert(name.byteLength === node.length && name.byteLength < 256, 'node names are short, and in ASCII');
  writeCounter(view, at, term.epoch);
  writeCounter(view, at + 8, term.count);
  writeCounter(view, at + 16, client);
  view.setUint8(at + 24, name.byteLength);
  new Uint8Array(view.buffer, view.byteOffset).set(name, at + WRITER_FIXED_BYTES);
  return at + WRITER_FIXED_BYTES + name.byteLength;
}

/** Returns null if the record is invalid, or extends beyond `end`. */
export function readWriter(view: DataView, at: number, end: number): WriterRecord | null {
  const nameAt = at + WRITER_FIXED_BYTES;
  if (nameAt > end || nameAt + view.getUint8(at + 24) > end) return null;
  const name = new Uint8Array(view.buffer, view.byteOffset + nameAt, view.getUint8(at + 24));
  const numberAt = (offset: number) => Number(view.getBigUint64(at + offset));
  const [epoch, count, client] = [numberAt(0), numberAt(8), numberAt(16)];
  if (name.some((byte) => byte > 0x7f) || ![epoch, count, client].every(Number.isSafeInteger)) return null;
  return { term: { epoch, count }, client, node: String.fromCharCode(...name) };
}
