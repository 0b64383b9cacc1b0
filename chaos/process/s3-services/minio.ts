import { join } from 'node:path';
import type { AtEnd } from '../ending.ts';
import { type S3Access, startMinio } from '../minio.ts';
import { run } from '../programs.ts';
import type { S3Service } from './service.ts';

/** Runs MinIO's client, in which the server has the alias `own`. */
export function runMinioClient({ endpoint, accessKey, secretKey }: S3Access, directory: string, ...args: string[]) {
  const environment = { MC_HOST_own: endpoint.replace('//', `//${accessKey}:${secretKey}@`), MC_UPDATE: 'off' };
  return run('mcli', ['--config-dir', join(directory, 'mc'), ...args], { environment });
}

export async function startMinioWithQuotas(directory: string, atEnd: AtEnd): Promise<S3Service> {
  // Quotas apply to the usage of the last scan.
  const minio = await startMinio(directory, atEnd, [], { MINIO_SCANNER_SPEED: 'fastest' });
  return {
    ...minio,
    async setQuota(bucket, bytes) {
      await runMinioClient(minio, directory, 'quota', 'set', `own/${bucket}`, '--size', `${bytes}`);
    },
  };
}
