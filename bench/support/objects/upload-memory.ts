/** The peak memory of the gateway during an upload of 5 GiB: in one request, and in parts as `aws s3 cp` sends it. */
import { randomBytes } from 'node:crypto';
import { forEachBounded } from '../../../src/base/index.ts';
import type { BenchResult } from '../../main.ts';
import { figure } from '../figures.ts';
import { peakRssMib, resetPeakRss } from '../memory.ts';
import { Bodies, renew } from './bodies.ts';
import type { S3Client } from './s3-client.ts';

const OBJECT_BYTES = 5 * 2 ** 30;
/** The defaults of the AWS CLI. */
const PART_BYTES = 8 << 20;
const PARALLEL_PARTS = 10;
const PARTS = OBJECT_BYTES / PART_BYTES;
const MAX_MIB = 400;

function* newChunks(): Generator<Uint8Array> {
  const chunk = randomBytes(PART_BYTES);
  for (let count = 0; count < PARTS; count++) yield renew(chunk);
}

async function putWhole(client: S3Client): Promise<void> {
  await client.ask('PUT', 'large/whole', { byteLength: OBJECT_BYTES, chunks: newChunks() });
}

async function putInParts(client: S3Client): Promise<void> {
  const { text } = await client.ask('POST', 'large/parts?uploads=', new Uint8Array());
  const upload = `uploadId=${encodeURIComponent(/<UploadId>(.*?)</.exec(text)![1]!)}`;
  const bodies = new Bodies(PART_BYTES);
  const parts: string[] = [];
  await forEachBounded(Array(PARTS).keys(), PARALLEL_PARTS, async (place) => {
    const { head } = await bodies.use((body) =>
      client.ask('PUT', `large/parts?partNumber=${place + 1}&${upload}`, body),
    );
    parts[place] = `<Part><PartNumber>${place + 1}</PartNumber><ETag>${/^etag: *(.*)$/im.exec(head)![1]}</ETag></Part>`;
  });
  const document = Buffer.from(`<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`);
  const completed = await client.ask('POST', `large/parts?${upload}`, document);
  if (completed.text.includes('<Error>')) throw new Error(`the completion has failed: ${completed.text}`);
}

const UPLOADS = { 'PUT 5 GiB': putWhole, 'multipart 5 GiB': putInParts };

/** Runs the uploads whose names contain `only`. The figure is that of the largest gateway process. */
export async function uploadMemory(client: S3Client, pids: readonly number[], only: string): Promise<BenchResult[]> {
  const results: BenchResult[] = [];
  for (const [name, upload] of Object.entries(UPLOADS)) {
    if (!name.includes(only)) continue;
    pids.forEach(resetPeakRss);
    const beganMs = performance.now();
    await upload(client);
    const mibPerSecond = OBJECT_BYTES / 2 ** 20 / ((performance.now() - beganMs) / 1000);
    const peakMib = Math.max(...pids.map(peakRssMib));
    results.push(
      figure(`${name}: peak memory of the gateway`, peakMib, null, 'MiB', { of: 'ours', limit: MAX_MIB }),
      figure(`${name}: throughput`, mibPerSecond, null, 'MiB/s', null),
    );
  }
  return results;
}
