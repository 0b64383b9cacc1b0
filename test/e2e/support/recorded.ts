/** The clusters in `test/releases` that were recorded for one test each. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type FileService, gatewayOrigins, USER } from '../../../chaos/process/file-service.ts';
import { type Cluster, newCluster } from './cluster.ts';
import { run } from './processes.ts';
import { RELEASES } from './samples.ts';
import { eventually } from './wait.ts';

const MIB = 1 << 20;

/** Returns compressible data, in which no two pages of any two names are equal. */
export const recordedContent = (name: string, bytes: number) =>
  Buffer.concat(
    Array.from({ length: Math.ceil(bytes / 4096) }, (_, page) => Buffer.alloc(4096, `${name} ${page}\n`)),
    bytes,
  );

/** The objects of the bucket `box`. The image has more blocks than an index record, and one block of zeros. */
export const recordedObjects = () => ({
  empty: Buffer.alloc(0),
  image: recordedContent('image', 37 * MIB).fill(0, 4 * MIB, 8 * MIB),
  small: recordedContent('small', 100_000),
  versioned: recordedContent('versioned', MIB),
});

/** Unpacks a cluster without starting it. It has fixed ports, so only one test file may use it. */
export async function unpackRecording(version: string, name: string): Promise<Cluster> {
  const archive = join(RELEASES, version, `${name}.tgz`);
  const cluster = await newCluster(async (directory) => void (await run('tar', ['-xzf', archive, '-C', directory])));
  cluster.isEncrypted = false;
  return cluster;
}

/** Authenticates with the key that the recording has left in the cluster's directory. */
export async function logIn(cluster: Cluster): Promise<FileService> {
  const key = readFileSync(join(cluster.directory, 'account.key'), 'utf8');
  const origins = gatewayOrigins(cluster);
  const authUrls = origins.map((origin) => `${origin}/auth/v1.0`);
  const token = await eventually('the gateway issues a token', async () => {
    // The gateway may not be listening yet.
    const session = await fetch(authUrls[0]!, { headers: { 'x-auth-user': USER, 'x-auth-key': key } }).catch(
      () => null,
    );
    return session?.headers.get('x-auth-token');
  });
  return { key, token, authUrls, storageUrls: origins.map((origin) => `${origin}/v1/AUTH_demo`) };
}
