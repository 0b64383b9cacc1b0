/** What the process that serves files asks of the others of its node, and what it is told. */
import type { DiskQuery } from '../../objects/index.ts';
import type { User, VolumeRecord } from '../../registry/index.ts';
import type { NodeConfig } from '../config.ts';
import type { FileRequest } from '../protocol.ts';

/** A snapshot in a list. */
export type SnapshotRow = Pick<VolumeRecord, 'id' | 'name' | 'sizeBytes' | 'createdAt'>;

/** Asked of the control process. All answers are as new as the question. */
export interface ObjectQuestions {
  /** Null where there is no such user. */
  user(request: { account: string; name: string }): { user: User; tokenSecret: string } | null;
  hasUsers(request: { account: string }): boolean;
  /** Null while the cluster has no user. */
  tokenSecret(): string | null;
  /** Those of an account; with null all of the cluster. */
  snapshots(request: { account: string | null }): SnapshotRow[];
  /** Null where there is none of that name, or it is another account's. */
  snapshot(request: { account: string | null; name: string }): VolumeRecord | null;
}

/**
 * Where the data process answers, in the node's directory. No longer than `admin.sock`, as paths of sockets are short.
 */
export const FILES_SOCKET = 'files.sock';

/** Asked of the data process, some of it for each request of a client: so that goes through nobody else's hands. */
export interface FileQuestions {
  /** Answered by the owner of the table of files, wherever that is. */
  files(request: FileRequest): unknown;
}

export interface ObjectOrders {
  /** First of all. */
  start(config: NodeConfig): { port: number };
  /** Reloads the TLS certificate. */
  reload(): void;
  /** Has the owner of the files keep the disk that is in one. */
  layOut(request: LayoutRequest): null;
}

export interface LayoutRequest extends DiskQuery {
  /** The requested size of the volume, which the disk must not exceed. Null if the request names none. */
  readonly maxBytes: number | null;
}
