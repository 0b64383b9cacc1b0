/**
 * The keys and the stored form of multipart uploads. A part is stored like an object, and holds its own content, so an
 * upload of many days keeps no generation open.
 */

import { ArchipelagoError } from '../../base/index.ts';
import type { TableEntry } from '../../mapper/index.ts';
import type { Committed } from '../calls.ts';
import type { Classified } from '../core/classes.ts';
import type { Metadata } from '../core/copies.ts';
import { type ObjectKey, objectKey, objectsOf } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';
import type { RecordedAccess } from '../readers/arrivals.ts';
import { recordCodec } from '../record-codec.ts';

export const PARTS = Buffer.from('e');
export const ENDED_UPLOADS = Buffer.from('f');
export const UPLOADS = Buffer.from('u');
const NUMBER_DIGITS = 5;

export const MULTIPART_LIMITS = { parts: 10_000, minPartBytes: 5 << 20, maxPartBytes: 5 * 2 ** 30 } as const;

/** An upload id is valid only together with the name of its object. */
export interface UploadKey extends ObjectKey {
  readonly id: string;
}

/** What the client has specified when it created the upload. */
export interface UploadSettings extends Classified {
  readonly metadata: Metadata;
  /** How the checksums of the parts form that of the object. */
  readonly checksum?: { readonly algorithm: string; readonly isComposite: boolean };
  /** `ACCOUNT:USER`. */
  readonly initiator?: string;
  /** Added by the copy of a part from hidden content: the readers that all such parts have in common. */
  readonly hiddenSource?: RecordedAccess;
}

export interface UploadRecord {
  readonly settings: UploadSettings;
  readonly createdAtMs: number;
  /** The time of the last part. */
  readonly touchedAtMs: number;
  /** The total size of the parts. */
  readonly bytes: number;
  /** Increases whenever a part is replaced. */
  readonly revision: number;
  /**
   * The size of the records of the upload and its parts. Absent in an old record, whose upload is not one of
   * the account's `openUploads`.
   */
  readonly metadataBytes?: number;
}

/** It is not the sum, so that an object which fits a quota exactly can still be uploaded in parts. */
export const uploadCharge = (upload: UploadRecord | null): number =>
  Math.max(upload?.bytes ?? 0, upload?.metadataBytes ?? 0);

export type CompletedUpload = Committed & Pick<ObjectRecord, 'checksum'>;

/** An upload whose parts must still be removed. It also answers a repeated completion. */
export interface EndedUpload {
  readonly endedAtMs: number;
  /** Distinguishes the upload's container from a later one with its name. */
  readonly containerCreatedAtMs: number;
  /** Null after an abort. */
  readonly result: CompletedUpload | null;
}

const uploads = recordCodec<Omit<UploadRecord, 'settings'> & { readonly settings: string }>('multipart upload', {
  settings: { id: 1, type: 'string' },
  createdAtMs: { id: 2, type: 'double' },
  touchedAtMs: { id: 3, type: 'double' },
  bytes: { id: 4, type: 'double' },
  revision: { id: 5, type: 'double' },
  metadataBytes: { id: 6, type: 'double' },
});
const endedUploads = recordCodec<Omit<EndedUpload, 'result'> & { readonly result: string }>('ended upload', {
  endedAtMs: { id: 1, type: 'double' },
  containerCreatedAtMs: { id: 2, type: 'double' },
  result: { id: 3, type: 'string' },
});

export const uploadKey = (key: UploadKey): Uint8Array => keyOf(UPLOADS, key, '');
export const endedKey = (key: UploadKey): Uint8Array => keyOf(ENDED_UPLOADS, key, '');
/** Returns the key prefix of an upload's parts. */
export const partsOf = (key: UploadKey): Uint8Array => keyOf(PARTS, key, '\0');
export const partKey = (key: UploadKey, number: number): Uint8Array =>
  keyOf(PARTS, key, `\0${String(number).padStart(NUMBER_DIGITS, '0')}`);
/** Returns the key prefix of a container's uploads. */
export const uploadsOf = (account: string, container: string): Uint8Array =>
  Buffer.concat([UPLOADS, objectsOf(account, container).subarray(1)]);

/** Takes the key of an upload, an ended upload or a part. */
export function parseUploadKey(key: Uint8Array): UploadKey {
  const [account = '', container = '', name = '', id = ''] = Buffer.from(key.subarray(1)).toString().split('\0');
  return { account, container, name, id };
}

export const partNumberOf = (key: Uint8Array): number => Number(Buffer.from(key.subarray(-NUMBER_DIGITS)).toString());

function keyOf(kind: Uint8Array, key: UploadKey, rest: string): Uint8Array {
  if (key.id.includes('\0')) throw new ArchipelagoError('invalid-argument', 'an upload id has a zero byte');
  return Buffer.concat([kind, objectKey(key).subarray(1), Buffer.from(`\0${key.id}${rest}`)]);
}

export function uploadOf(entry: TableEntry | null): UploadRecord | null {
  if (entry === null) return null;
  const { settings, createdAtMs, touchedAtMs, bytes, revision, metadataBytes } = uploads.decode(entry.value);
  return {
    settings: parseJson(settings) as UploadSettings,
    createdAtMs,
    touchedAtMs,
    bytes,
    revision,
    ...(metadataBytes && { metadataBytes }),
  };
}

export function uploadEntry(key: Uint8Array, record: UploadRecord): TableEntry {
  return { key, value: uploads.encode({ ...record, settings: JSON.stringify(record.settings) }), blocks: [] };
}

export function endedOf(entry: TableEntry | null): EndedUpload | null {
  if (entry === null) return null;
  const { endedAtMs, containerCreatedAtMs, result } = endedUploads.decode(entry.value);
  return { endedAtMs, containerCreatedAtMs, result: parseJson(result) as EndedUpload['result'] };
}

export function endedEntry(key: Uint8Array, record: EndedUpload): TableEntry {
  return { key, value: endedUploads.encode({ ...record, result: JSON.stringify(record.result) }), blocks: [] };
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new ArchipelagoError('corrupt', 'a stored multipart upload record cannot be decoded', {
      cause,
      hint: 'run `archipelago objects check`',
    });
  }
}
