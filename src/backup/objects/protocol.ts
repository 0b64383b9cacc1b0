/** The messages between the engine and the node's transfer process, which accesses the store and the object index. */
import type { ObjectBackup, ObjectRestore } from '../../api/backups/objects.ts';
import type {
  AccessOptions,
  BackupRow,
  ManifestVersions,
  ObjectKey,
  PendingDisk,
  PieceSource,
  PresentName,
  RestoreScope,
  ScannedRow,
  UsedSegments,
} from '../../objects/index.ts';
import { method, type None } from '../../rpc/index.ts';
import type { RestoredAccount } from './requests.ts';

/** Both ends run on one host, so neither supports any other version. */
export const TRANSFER_PROTOCOL = 1;

/** The most rows of one name that a backup reads again. */
export const MAX_RESCANNED_ROWS = 50_000;

export interface RestoreOptions extends AccessOptions {
  readonly accounts: readonly (RestoredAccount & { readonly name: string })[];
  readonly undelete: boolean;
  readonly dryRun: boolean;
  readonly acceptLoss: boolean;
  /** The storage class of all restored buckets and objects, instead of the recorded ones. */
  readonly class?: string | undefined;
}

/** The node ends a process that stalls. */
const call = <Parameters, Result = void>() => method<Parameters, Result>({ timeoutMs: Number.POSITIVE_INFINITY });

export const BACKUP_METHODS = {
  beginBackup: call<{ withSecrets: boolean }>(),
  /** Returns the next rows, and none at the end. */
  scan: call<None, ScannedRow[]>(),
  /** Returns null beyond `MAX_RESCANNED_ROWS`. */
  rescan: call<ObjectKey, ScannedRow[] | null>(),
  read: call<{ sources: PieceSource[] }, Uint8Array>(),
  finishBackup: call<None, ObjectBackup['omitted'] & Pick<ObjectBackup, 'resets'>>(),
};

/** See `ObjectRestorer`. */
export const RESTORE_METHODS = {
  /** The CLI of version 0.7.0 requires this result. */
  beginRestore: call<RestoreOptions, { restoresFolders: true; findsCopies: true }>(),
  /** Returns the next names of the compared accounts, and none at the end. */
  scanPresent: call<None, PresentName[]>(),
  /** Starts that scan again, with only these accounts. */
  rescanPresent: call<{ accounts: string[] }>(),
  listAccountsWithLoss: call<None, string[]>(),
  findUsedSegments: call<ManifestVersions, UsedSegments | null>(),
  /** Returns false if a version stays. `removesBucket` applies once the bucket is empty. */
  removeCopy: call<{ present: PresentName; removesBucket: boolean }, boolean>(),
  plan: call<{ rows: BackupRow[]; scope: RestoreScope }, number[]>(),
  write: call<Uint8Array>(),
  endBatches: call<None, PendingDisk[]>(),
  attachDisk: call<{ position: number; snapshotId: string }>(),
  finishRestore: call<{ problems: string[] }, ObjectRestore>(),
};

/** The data of a piece, or the reason why it cannot be read. */
export type PieceData = Uint8Array | string;

/** A line of JSON with each length or problem, followed by the data. */
export function encodePieces(pieces: readonly PieceData[]): Buffer {
  const line = JSON.stringify(pieces.map((piece) => (typeof piece === 'string' ? piece : piece.byteLength)));
  return Buffer.concat([Buffer.from(`${line}\n`), ...pieces.filter((piece) => typeof piece !== 'string')]);
}

export function decodePieces(bytes: Uint8Array): PieceData[] {
  let end = bytes.indexOf(0x0a) + 1;
  const entries: (number | string)[] = JSON.parse(Buffer.from(bytes.subarray(0, end)).toString());
  return entries.map((entry) => {
    if (typeof entry === 'string') return entry;
    end += entry;
    return bytes.subarray(end - entry, end);
  });
}
