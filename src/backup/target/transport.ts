/**
 * The files of a backup target, by key. They need no locks and no conditional writes. A read or a listing must
 * reflect every write and removal that completed before it started.
 */

import { setMaxListeners } from 'node:events';
import type { NoncurrentVersions } from '../../api/text/noncurrent-versions.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { type BandwidthOptions, limitBandwidth } from './bandwidth.ts';
import { DirectoryTarget } from './directory-target.ts';
import { parseLocation } from './location.ts';
import { Retrier, type RetryOptions } from './retries.ts';
import type { S3Settings } from './s3/settings.ts';

export interface FileStatus {
  readonly sizeBytes: number;
  readonly modifiedAtMs: number;
  /** The file is in a storage class that serves no reads, except temporarily after a retrieval. */
  readonly isArchived?: true;
}

export type Upload = readonly [key: string, content: Uint8Array];

export interface FileEntry {
  readonly key: string;
  /** A separate call, because it is expensive in a directory. Null if the file no longer exists. */
  stat(): Promise<FileStatus | null>;
}

/** An outage that outlasts the retries throws `unavailable`. A read throws `io-error` only for a fault of its file. */
export interface Transport {
  /** For messages. */
  readonly name: string;
  /** A listing with a name prefix costs only what it yields, and includes the status of each file. */
  readonly listsByPrefix: boolean;
  /** Returns a text that is equal for all spellings of this location. */
  canonicalName(): Promise<string>;
  /** Returns the `x-amz-id-2` that an S3 server has sent last. */
  hostId?(): string | undefined;
  /** Creates the target's directory with these subdirectories. A bucket must exist already. */
  prepare(directories: readonly string[]): Promise<void>;
  /**
   * Returns at most the first `maxBytes` in a buffer that the caller may free, or null if there is no such file. Throws
   * if the target is missing.
   */
  read(key: string, maxBytes: number): Promise<Buffer | null>;
  /** Returns null if there is no such file. Bypasses the attribute cache of a network file system. */
  stat(key: string): Promise<FileStatus | null>;
  /**
   * Creates or replaces a file atomically. After a failed attempt that may still take effect, it writes the result of
   * `substitute` instead, so that no key is written twice.
   */
  write(key: string, content: Uint8Array, substitute?: () => Upload): Promise<void>;
  /** Succeeds for a missing file. */
  remove(key: string): Promise<void>;
  /** Returns true once a removal has left an older version, whose space stays in use. */
  retainsRemovedFiles(): boolean;
  /** Returns null unless this is a versioned bucket that may keep removed files for ever. */
  noncurrentVersions?(): Promise<NoncurrentVersions | null>;
  /** Yields the files below a directory, in any order. `namePrefix` has no slash. */
  list(directory: string, namePrefix?: string): AsyncIterable<FileEntry>;
  /** Makes the writes and removals of all processes in one directory durable. */
  sync(directory: string): Promise<void>;
}

export interface TransportOptions extends RetryOptions, BandwidthOptions {
  /** Omitted settings come from the AWS environment variables and profile files. */
  readonly s3?: Partial<S3Settings>;
  /** How long an S3 connection may be idle during a request. The default is one minute. */
  readonly stallMs?: number | undefined;
  /** A time in ISO 8601. Reads a versioned bucket as it was then; writes and removals throw `read-only`. */
  readonly asOf?: string | undefined;
}

export async function withTransport<Result>(
  text: string,
  outer: TransportOptions,
  work: (transport: Transport) => Promise<Result>,
): Promise<Result> {
  const location = parseLocation(text);
  if (location.kind === 'directory' && outer.asOf !== undefined)
    throw new ArchipelagoError('invalid-argument', `--as-of needs a versioned bucket, but ${text} is a directory`, {
      hint: 'use a snapshot of its file system as the target',
    });
  // Ends the requests that `work` has abandoned.
  const closed = new AbortController();
  const options = { ...outer, signal: AbortSignal.any([closed.signal, outer.signal ?? closed.signal]) };
  // Each waiting request adds a listener.
  setMaxListeners(0, options.signal);
  const retrier = new Retrier(options);
  const limited = (transport: Transport) => work({ ...forwardTo(transport), ...limitBandwidth(transport, options) });
  try {
    if (location.kind === 'directory') return await limited(new DirectoryTarget(location.path, retrier));
    // The SDK takes longer to load than a small backup takes to run.
    const { withBucket } = await import('./s3/open.ts');
    return await withBucket(location, options, retrier, limited);
  } finally {
    closed.abort();
  }
}

/** Returns a plain object, in which a layer replaces some methods. */
export function forwardTo(transport: Transport): Transport {
  return {
    name: transport.name,
    listsByPrefix: transport.listsByPrefix,
    canonicalName: () => transport.canonicalName(),
    hostId: () => transport.hostId?.(),
    prepare: (directories) => transport.prepare(directories),
    read: (...request) => transport.read(...request),
    stat: (key) => transport.stat(key),
    write: (...request) => transport.write(...request),
    remove: (key) => transport.remove(key),
    retainsRemovedFiles: () => transport.retainsRemovedFiles(),
    noncurrentVersions: async () => (await transport.noncurrentVersions?.()) ?? null,
    list: (...request) => transport.list(...request),
    sync: (directory) => transport.sync(directory),
  };
}
