/** Browser uploads and lifecycle rules on a real node, set up with boto3. */
import { randomBytes } from 'node:crypto';
import { GetObjectCommand, ListObjectsV2Command } from '@aws-sdk/client-s3';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { s3Account } from '../support/s3.ts';
import { eventually } from '../support/wait.ts';

const ORIGIN = 'https://app.example';
/** Configures the bucket, and prints a form for each signature version. */
const SETUP = `
import boto3, botocore.config, json, os
def client(version):
    config = botocore.config.Config(signature_version=version)
    return boto3.client('s3', endpoint_url=os.environ['AWS_ENDPOINT_URL'], config=config)
s3 = client('s3v4')
s3.create_bucket(Bucket='site')
s3.put_bucket_cors(Bucket='site', CORSConfiguration={
    'CORSRules': [{'AllowedOrigins': ['${ORIGIN}'], 'AllowedMethods': ['POST']}]})
s3.put_bucket_lifecycle_configuration(Bucket='site', LifecycleConfiguration={'Rules': [
    {'Status': 'Enabled', 'Filter': {'Prefix': 'in/old'}, 'Expiration': {'Date': '2020-01-01'}},
    {'Status': 'Enabled', 'Filter': {}, 'Expiration': {'Days': 1}}]})
limit = ['content-length-range', 1, 9 << 20]
print(json.dumps([client(version).generate_presigned_post('site', 'in/\${filename}', Conditions=[limit])
                  for version in ['s3', 's3v4']]))
`;

requireTools(['python3-boto3'])('S3 for browsers', () => {
  daemonTest('stores the files of presigned forms, and expires only those that are due', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const { sdk, run } = await s3Account(cluster, 'anna');
    type Form = { url: string; fields: Record<string, string> };
    const [v2, v4] = JSON.parse(await run('/usr/bin/python3', '-c', SETUP)) as [Form, Form];
    async function post({ url, fields }: Form, filename: string, content: Buffer<ArrayBuffer>) {
      const body = new FormData();
      for (const [name, value] of Object.entries(fields)) body.append(name, value);
      body.append('file', new Blob([content]), filename);
      const { status, headers } = await fetch(url, { method: 'POST', body, headers: { origin: ORIGIN } });
      return [status, headers.get('access-control-allow-origin')];
    }
    const content = randomBytes(9 << 20);
    expect(await post(v2, 'old', content.subarray(0, 9))).toEqual([204, ORIGIN]);
    expect(await post(v4, 'new', content)).toEqual([204, ORIGIN]);
    expect(await post(v4, 'long', randomBytes((9 << 20) + 1))).toEqual([400, ORIGIN]);

    const keys = async () =>
      (await sdk.send(new ListObjectsV2Command({ Bucket: 'site' }))).Contents?.map(({ Key }) => Key);
    await eventually('the old object has expired', async () => !(await keys())?.includes('in/old'));
    expect(await keys()).toEqual(['in/new']);
    const { Body } = await sdk.send(new GetObjectCommand({ Bucket: 'site', Key: 'in/new' }));
    expect(content.equals(await Body!.transformToByteArray())).toBe(true);
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  });
});
