/**
 * The stored form of the write log. A *slot* is an object that holds frames, one after the other. A *frame* is one
 * append, and holds *records*: the data of a write, or a *cancel*, which voids the earlier records in its range.
 *
 *     frame   magic u32, CRC-32 of all that follows u32, body length u32, version u16, encrypted u16,
 *             log id, epoch, sequence, start, first, confirmed (u64 each), body, zeros up to a multiple of 4 KiB
 *     record  kind u8, offset u64, length u64, data
 *
 * The body is the records, encrypted as a whole if the store is. The store writes a frame atomically, so a slot with
 * anything but whole frames of its own log is damaged.
 */
import {
  ArchipelagoError,
  type BufferPool,
  crc32,
  EMPTY,
  SECTOR_BYTES,
  viewOf,
  writeCounter,
} from '../../base/index.ts';
import type { RecordCipher } from '../../blocker/index.ts';

export const PAGE_BYTES = 4096;
export const RECORD_HEADER_BYTES = 17;
const HEADER_BYTES = 64;
/** "AWLF" */
const MAGIC = 0x4157_4c46;
const VERSION = 1;
const DATA = 1;
const CANCEL = 2;

export interface Range {
  readonly offset: number;
  readonly length: number;
}

/** Its range is whole sectors. */
export interface LogRecord extends Range {
  /** Empty for a cancel. */
  readonly data: Uint8Array;
}

export interface FrameHeader {
  readonly epoch: number;
  /** Counts from 1, across epochs. */
  readonly sequence: number;
  /** A replay needs no frame below this one. */
  readonly start: number;
  /** The first sequence number of this epoch. Frames of earlier epochs are void from there on. */
  readonly first: number;
  /** All frames below this one were stored when the owner sent this frame. */
  readonly confirmed: number;
}

export interface Frame extends FrameHeader {
  readonly records: readonly LogRecord[];
}

export function damagedLog(logId: number, cause: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `write log ${logId} is damaged: ${cause}`, {
    hint: 'restore its objects in the maps pool or a backup of the volume, or see `archipelago volume accept --help`',
  });
}

export class FrameCodec {
  readonly logId: number;
  private readonly pool: BufferPool;
  private readonly cipher: RecordCipher | undefined;

  constructor(logId: number, pool: BufferPool, cipher?: RecordCipher) {
    this.logId = logId;
    this.pool = pool;
    this.cipher = cipher;
  }

  /** Returns a buffer of the pool. */
  encode(frame: Frame): Uint8Array {
    let plainBytes = 0;
    for (const { data } of frame.records) plainBytes += RECORD_HEADER_BYTES + data.byteLength;
    const encrypted = this.cipher && this.encrypt(this.cipher, frame, plainBytes);
    const bodyBytes = encrypted?.byteLength ?? plainBytes;
    const bytes = this.pool.take(frameBytesOf(bodyBytes));
    if (encrypted) bytes.set(encrypted, HEADER_BYTES);
    else encodeRecords(frame.records, bytes.subarray(HEADER_BYTES));
    bytes.fill(0, HEADER_BYTES + bodyBytes);
    const view = viewOf(bytes);
    view.setUint32(0, MAGIC);
    view.setUint32(8, bodyBytes);
    view.setUint16(12, VERSION);
    view.setUint16(14, encrypted ? 1 : 0);
    writeCounter(view, 16, this.logId);
    writeCounter(view, 24, frame.epoch);
    writeCounter(view, 32, frame.sequence);
    writeCounter(view, 40, frame.start);
    writeCounter(view, 48, frame.first);
    writeCounter(view, 56, frame.confirmed);
    view.setUint32(4, crc32(bytes.subarray(8)));
    return bytes;
  }

  /**
   * Adds the frames of a slot to `frames`. Their records may refer to `content`. Throws `corrupt` or
   * `unsupported-version` at the first frame that it cannot read.
   */
  decode(slot: number, content: Uint8Array, frames: Frame[] = []): Frame[] {
    for (let at = 0; at < content.byteLength; ) {
      const damaged = (cause: string) => damagedLog(this.logId, `the frame at byte ${at} of slot ${slot} ${cause}`);
      const rest = viewOf(content.subarray(at));
      if (rest.byteLength < HEADER_BYTES) throw damaged('is truncated');
      if (rest.getUint32(0) !== MAGIC) throw damaged('has no magic number');
      const length = frameBytesOf(rest.getUint32(8));
      if (length > rest.byteLength) throw damaged('is truncated');
      if (rest.getUint32(4) !== crc32(content.subarray(at + 8, at + length))) throw damaged('fails its checksum');
      frames.push(this.decodeFrame(content.subarray(at, at + length), damaged));
      at += length;
    }
    return frames;
  }

  private decodeFrame(bytes: Uint8Array, damaged: (cause: string) => ArchipelagoError): Frame {
    const view = viewOf(bytes);
    const version = view.getUint16(12);
    if (version > VERSION)
      throw new ArchipelagoError('unsupported-version', `write log ${this.logId} has format version ${version}`, {
        hint: 'upgrade this node',
      });
    if (numberAt(view, 16) !== this.logId) throw damaged('belongs to another log');
    const header: FrameHeader = {
      epoch: numberAt(view, 24),
      sequence: numberAt(view, 32),
      start: numberAt(view, 40),
      first: numberAt(view, 48),
      confirmed: numberAt(view, 56),
    };
    if (version < 1 || !isConsistent(header)) throw damaged('has an invalid header');
    if (view.getUint16(14) !== (this.cipher ? 1 : 0)) throw damaged('differs from the store in its encryption');
    const body = bytes.subarray(HEADER_BYTES, HEADER_BYTES + view.getUint32(8));
    const records = decodeRecords(this.cipher?.unseal(this.nameOf(header), body) ?? body);
    if (records === null) throw damaged('has an invalid record');
    return { ...header, records };
  }

  private encrypt(cipher: RecordCipher, frame: Frame, plainBytes: number): Uint8Array {
    const plain = this.pool.take(plainBytes);
    encodeRecords(frame.records, plain);
    const encrypted = cipher.seal(this.nameOf(frame), plain);
    this.pool.release(plain);
    return encrypted;
  }

  /** The cipher authenticates the name, and with it every field that a replay depends on. */
  private nameOf({ epoch, sequence, start, first, confirmed }: FrameHeader): string {
    return `writes/${this.logId}/${epoch}/${sequence}/${start}/${first}/${confirmed}`;
  }
}

function frameBytesOf(bodyBytes: number): number {
  return Math.ceil((HEADER_BYTES + bodyBytes) / PAGE_BYTES) * PAGE_BYTES;
}

/** Unlike `readCounter`, it leaves the range check to the caller. */
function numberAt(view: DataView, at: number): number {
  return view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4);
}

function isConsistent({ epoch, sequence, start, first, confirmed }: FrameHeader): boolean {
  if (!Number.isSafeInteger(epoch) || !Number.isSafeInteger(sequence)) return false;
  return Math.min(start, first) >= 1 && Math.max(start, first) <= confirmed && confirmed <= sequence;
}

function encodeRecords(records: readonly LogRecord[], into: Uint8Array): void {
  const view = viewOf(into);
  let at = 0;
  for (const { offset, length, data } of records) {
    view.setUint8(at, data.byteLength > 0 ? DATA : CANCEL);
    writeCounter(view, at + 1, offset);
    writeCounter(view, at + 9, length);
    into.set(data, at + RECORD_HEADER_BYTES);
    at += RECORD_HEADER_BYTES + data.byteLength;
  }
}

function decodeRecords(body: Uint8Array): LogRecord[] | null {
  const view = viewOf(body);
  const records: LogRecord[] = [];
  for (let at = 0; at < body.byteLength; ) {
    const dataAt = at + RECORD_HEADER_BYTES;
    if (dataAt > body.byteLength) return null;
    const [kind, offset, length] = [view.getUint8(at), numberAt(view, at + 1), numberAt(view, at + 9)];
    if (!Number.isSafeInteger(offset + length) || offset % SECTOR_BYTES || length % SECTOR_BYTES) return null;
    at = kind === DATA ? dataAt + length : dataAt;
    if ((kind !== DATA && kind !== CANCEL) || at > body.byteLength) return null;
    records.push({ offset, length, data: kind === DATA ? body.subarray(dataAt, at) : EMPTY });
  }
  return records;
}
