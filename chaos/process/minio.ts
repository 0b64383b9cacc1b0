/** MinIO as one node on loopback. It syncs its writes, and contacts no host. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { retryUntil } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { freePorts } from '../../src/setup/local/ports.ts';
import type { AtEnd } from './ending.ts';

const HOST = '127.0.0.1';

export interface S3Access {
  readonly endpoint: string;
  readonly accessKey: string;
  readonly secretKey: string;
}

export interface Minio extends S3Access {
  readonly name: string;
  readonly pids: () => readonly number[];
  /** A client with the root key. */
  readonly s3: S3;
}

/** Resolves when the server has created the buckets. `minio` must be on the PATH. */
export async function startMinio(
  directory: string,
  atEnd: AtEnd,
  buckets: readonly string[] = [],
  settings: Readonly<Record<string, string>> = {},
): Promise<Minio> {
  const [port] = await freePorts(1, HOST);
  const [accessKey, secretKey] = [randomBytes(10).toString('hex'), randomBytes(20).toString('hex')];
  mkdirSync(directory, { recursive: true });
  const child = spawn('minio', ['server', '--address', `${HOST}:${port}`, join(directory, 'data')], {
    stdio: 'ignore',
    env: {
      PATH: process.env['PATH'],
      HOME: directory,
      MINIO_ROOT_USER: accessKey,
      MINIO_ROOT_PASSWORD: secretKey,
      MINIO_UPDATE: 'off',
      MINIO_CALLHOME_ENABLE: 'off',
      MINIO_BROWSER: 'off',
      ...settings,
    },
  });
  await once(child, 'spawn');
  const exited = once(child, 'close');
  const endpoint = `http://${HOST}:${port}`;
  const credentials = { accessKeyId: accessKey, secretAccessKey: secretKey };
  const s3 = new S3({ endpoint, region: 'us-east-1', credentials, forcePathStyle: true });
  atEnd(async () => {
    s3.destroy();
    child.kill('SIGKILL');
    await exited;
  });
  await retryUntil({ clock: systemClock, timeoutMs: 60_000, intervalMs: 200, retryOn: () => true }, () =>
    s3.listBuckets(),
  );
  for (const Bucket of buckets) await s3.createBucket({ Bucket });
  return { name: 'MinIO', endpoint, accessKey, secretKey, pids: () => [child.pid!], s3 };
}

/** Returns the variables with which a client uses this server, and no other host. */
export function awsEnvironment({ endpoint, accessKey, secretKey }: S3Access): Record<string, string> {
  return {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_ACCESS_KEY_ID: accessKey,
    AWS_SECRET_ACCESS_KEY: secretKey,
    AWS_EC2_METADATA_DISABLED: 'true',
    no_proxy: '*',
  };
}

/** Returns the content of a node's `aws-credentials` file. */
export function awsCredentialsFile({ endpoint, accessKey, secretKey }: S3Access): string {
  const keys = `aws_access_key_id = ${accessKey}\naws_secret_access_key = ${secretKey}`;
  return `[default]\n${keys}\nendpoint_url = ${endpoint}\n`;
}
