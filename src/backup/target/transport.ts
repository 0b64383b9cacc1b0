/**
 * The files of a backup target, by key. They need no locks and no conditional writes. A read or a listing must
 * reflect every write and removal that completed before it started.
 */
import type { Clock } from '../../base/index.ts';
import { DirectoryTarget } from './directory-target.ts';
import { parseLocation } from './location.ts';

export interface FileEntry {
  readonly key: string;
  /** A separate call, because it is expensive in a directory. Null if the file no longer exists. */
  stat(): Promise<{ readonly sizeBytes: number; readonly modifiedAtMs: number } | null>;
}

export interface Transport {
  /** For messages. */
  readonly name: string;
  /** Returns a text that is equal for all spellings of this location. */
  canonicalName(): Promise<string>;
  /** Creates the target's directory with these subdirectories. A bucket must exist already. */
  prepare(directories: readonly string[]): Promise<void>;
  /** Returns at most the first `maxBytes`, or null if there is no such file. Throws if the target is missing. */
  read(key: string, maxBytes: number): Promise<Buffer | null>;
  /** Creates or replaces a file atomically. */
  write(key: string, content: Uint8Array): Promise<void>;
  /** Succeeds for a missing file. */
  remove(key: string): Promise<void>;
  /** Yields the files below a directory, in any order. */
  list(directory: string): AsyncIterable<FileEntry>;
  /** Makes the writes and removals of all processes in one directory durable. */
  sync(directory: string): Promise<void>;
}

/** Omitted settings come from the AWS environment variables and profile files. */
export interface S3Settings {
  readonly endpoint?: string;
  readonly region?: string;
  readonly credentials?: { accessKeyId: string; secretAccessKey: string; sessionToken?: string };
}

export interface TransportOptions {
  readonly clock: Clock;
  readonly s3?: S3Settings;
  readonly signal?: AbortSignal;
}

export async function withTransport<Result>(
  text: string,
  options: TransportOptions,
  work: (transport: Transport) => Promise<Result>,
): Promise<Result> {
  const location = parseLocation(text);
  if (location.kind === 'directory') return work(new DirectoryTarget(location.path));
  // The SDK takes longer to load than a small backup takes to run.
  const { S3Target } = await import('./s3-target.ts');
  const transport = await S3Target.open(location, options);
  try {
    return await work(transport);
  } finally {
    transport.close();
  }
}
