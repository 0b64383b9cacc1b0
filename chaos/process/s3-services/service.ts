/** What the real S3 servers of the tests have in common. Each is one node on loopback, and contacts no other host. */
import { randomBytes } from 'node:crypto';
import { S3 } from '@aws-sdk/client-s3';
import { retryUntil } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { AtEnd } from '../ending.ts';
import type { S3Access } from '../minio.ts';

export const HOST = '127.0.0.1';
export const REGION = 'us-east-1';

export interface S3Service extends S3Access {
  /** A client with the same key. */
  readonly s3: S3;
  setQuota(bucket: string, bytes: number): Promise<void>;
  /** Makes the server apply its quotas to the present usage, if it does so only on command. */
  enforceQuotas?(): Promise<void>;
  /** Frees the space of deleted files, if that is a separate step. */
  compact?(): Promise<void>;
}

export const randomKeys = () => ({
  accessKey: randomBytes(10).toString('hex'),
  secretKey: randomBytes(20).toString('hex'),
});

/** Repeats a request to a server that is starting. */
export const onceStarted = <Result>(request: () => Promise<Result>) =>
  retryUntil({ clock: systemClock, timeoutMs: 180_000, intervalMs: 500, retryOn: () => true }, request);

/** Resolves when the server responds. */
export async function connect({ endpoint, accessKey, secretKey }: S3Access, atEnd: AtEnd): Promise<S3> {
  const credentials = { accessKeyId: accessKey, secretAccessKey: secretKey };
  const s3 = new S3({ endpoint, region: REGION, credentials, forcePathStyle: true });
  atEnd(() => s3.destroy());
  await onceStarted(() => s3.listBuckets());
  return s3;
}
