/** The header `x-amz-id-2`, by which a backup recognizes the S3 gateway of its own cluster, also behind a proxy. */
import { hash } from 'node:crypto';

export const s3HostIdOf = (clusterId: string) => hash('sha256', `s3 host id ${clusterId}`).slice(0, 32);
