/**
 * The data that clients have stored, which reads must return. A value that a failed request may have changed has
 * several allowed results.
 */
import type { S3Call } from '../sim/model/cluster/gateway.ts';

export interface Disk {
  sizeBytes: number;
  /** By offset, the byte that fills the sector there. All others are zeros. */
  readonly sectors: Map<number, number[]>;
}

export interface Contents {
  /** Volumes and snapshots, by name. */
  readonly disks: Map<string, Disk>;
  /** The disks in the trash, which no client can read. */
  readonly trash: Map<string, Disk>;
  /** By name, the object's `fingerprint`, or `ABSENT` if it must not exist. */
  readonly objects: Map<string, string[]>;
  /** By path with its version id, the `fingerprint` of a version, or `ABSENT` if it was deleted. */
  readonly versions: Map<string, string>;
  /** By description, the S3 requests that change nothing, each with the `outcomeOf` its response. */
  readonly probes: Map<string, { readonly call: S3Call; readonly outcome: string }>;
  /** By object name, the path of its unfinished multipart upload. */
  readonly uploads: Map<string, string>;
  readonly users: string[];
  s3Secret: string | null;
}

export const ABSENT = 'absent';

export function noContents(): Contents {
  return {
    disks: new Map(),
    trash: new Map(),
    objects: new Map(),
    versions: new Map(),
    probes: new Map(),
    uploads: new Map(),
    users: [],
    s3Secret: null,
  };
}
