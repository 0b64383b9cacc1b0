/** Real clients with signature version 2 and presigned URLs, and the revocation of their keys. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { type CreatedUser, s3Account, s3Clients } from '../support/s3.ts';

const KEY = 'a b+c/é%2F~*';

const BOTO3_V2 = `
import boto3, botocore.config, json, os, sys
key = sys.argv[1]
config = botocore.config.Config(signature_version='s3')
s3 = boto3.client('s3', endpoint_url=os.environ['AWS_ENDPOINT_URL'], config=config)
s3.put_object(Bucket='box', Key=key, Body=b'signed', ContentType='text/plain', Metadata={'colour': 'dark  blue'})
s3.copy_object(Bucket='box', Key='copy', CopySource={'Bucket': 'box', 'Key': key})
put = {'Bucket': 'box', 'Key': 'sent', 'ContentType': 'text/x', 'Metadata': {'by': 'a url'}}
get = {'Bucket': 'box', 'Key': key, 'ResponseContentDisposition': 'attachment; filename="a b.txt"'}
print(json.dumps({
  'keys': [each['Key'] for each in s3.list_objects(Bucket='box')['Contents']],
  'put': s3.generate_presigned_url('put_object', put),
  'get': s3.generate_presigned_url('get_object', get),
}))`;

requireTools(['python3-boto3', 's3cmd'])('S3 signatures', () => {
  daemonTest('boto3 and s3cmd sign with version 2, and the SDK presigns, until the keys are replaced', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const anna = await s3Account(cluster, 'anna');
    await anna.sdk.send(new CreateBucketCommand({ Bucket: 'box' }));
    const download = (Key: string) => anna.sdk.send(new GetObjectCommand({ Bucket: 'box', Key }));

    const boto3 = JSON.parse(await anna.run('/usr/bin/python3', '-c', BOTO3_V2, KEY));
    expect(boto3).toMatchObject({ keys: [KEY, 'copy'], get: expect.stringContaining('AWSAccessKeyId=') });
    expect(await (await fetch(boto3.get)).text()).toBe('signed');
    const upload = (type: string) =>
      fetch(boto3.put, { method: 'PUT', body: 'sent', headers: { 'content-type': type } });
    expect([(await upload('text/html')).status, (await upload('text/x')).status]).toEqual([403, 200]);
    expect(await download('sent')).toMatchObject({ Metadata: { by: 'a url' } });

    const content = randomBytes(6 << 20);
    writeFileSync(join(cluster.directory, 'file'), content);
    const s3cmd = (...args: string[]) => anna.run('s3cmd', '--signature-v2', '--multipart-chunk-size-mb=5', ...args);
    await s3cmd('put', 'file', `s3://box/${KEY}`);
    await s3cmd('get', `s3://box/${KEY}`, 'returned');
    expect(readFileSync(join(cluster.directory, 'returned')).equals(content)).toBe(true);
    expect(await (await fetch((await s3cmd('signurl', 's3://box/sent', '+60')).trim())).text()).toBe('sent');

    const url = await getSignedUrl(anna.sdk, new PutObjectCommand({ Bucket: 'box', Key: KEY }));
    const status = async () => (await fetch(url, { method: 'PUT', body: 'presigned' })).status;
    expect(await status()).toBe(200);
    expect(await (await download(KEY)).Body!.transformToString()).toBe('presigned');

    await cluster.json('cluster', 'rotate-secret', '--s3');
    expect([await status(), (await fetch(boto3.get)).status]).toEqual([403, 403]);
    const { s3 } = await cluster.json<CreatedUser>('account', 's3', 'anna');
    const renewed = await s3Clients(cluster, { ...anna.user, s3 });
    await renewed.sdk.send(new PutObjectCommand({ Bucket: 'box', Key: KEY, Body: 'renewed' }));
  });
});
