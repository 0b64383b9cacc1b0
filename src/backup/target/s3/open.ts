/** Opens a target in a bucket. */
import type { S3Location } from '../location.ts';
import type { Retrier } from '../retries.ts';
import type { Transport, TransportOptions } from '../transport.ts';
import { Bucket } from './bucket.ts';
import { PastTarget } from './past-target.ts';
import { S3Target } from './s3-target.ts';

export async function withBucket<Result>(
  location: S3Location,
  options: TransportOptions,
  retrier: Retrier,
  work: (transport: Transport) => Promise<Result>,
): Promise<Result> {
  const { asOf } = options;
  const bucket = await Bucket.open(location, options);
  try {
    return await work(asOf ? await PastTarget.open(bucket, retrier, Date.parse(asOf)) : new S3Target(bucket, retrier));
  } finally {
    bucket.close();
  }
}
