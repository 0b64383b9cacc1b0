/** The requests of the AWS CLI and of rclone over S3. */
import { hash } from 'node:crypto';
import { encode, must } from '../gateway.ts';
import { bucketOf, isFolder, split, targetOf } from '../paths.ts';
import type { Site } from '../site.ts';
import { Refusal, type Step } from '../steps.ts';
import type { Client } from './client.ts';

const valuesOf = (xml: string, tag: string) =>
  Array.from(xml.matchAll(new RegExp(`<${tag}>(.*?)</${tag}>`, 'gs')), (match) => match[1]!);

const sourceOf = (path: string) => ({ 'x-amz-copy-source': encode(`${split(path).bucket}/${split(path).name}`) });

async function list({ gateway }: Site, by: string, path: string, query: string): Promise<string> {
  const prefix = encodeURIComponent(split(path).name);
  return (await must(gateway.s3(by, 'GET', `${bucketOf(path)}?${query}&prefix=${prefix}`))).text;
}

async function select(site: Site, by: string, path: string): Promise<string[]> {
  if (!isFolder(path)) return [path];
  return valuesOf(await list(site, by, path, 'list-type=2'), 'Key').map((key) => bucketOf(path) + key);
}

const versionsIn = (xml: string, path: string) =>
  valuesOf(xml, '(?:Version|DeleteMarker)').map((row) => ({
    path: bucketOf(path) + valuesOf(row, 'Key')[0],
    id: valuesOf(row, 'VersionId')[0]!,
    isOldContent: row.includes('<ETag>') && row.includes('<IsLatest>false'),
  }));

async function transfer(step: Step<'copy' | 'move'>, site: Site): Promise<void> {
  const { gateway } = site;
  for (const path of await select(site, step.by, step.from)) {
    const { text } = await must(gateway.s3(step.by, 'PUT', targetOf(step, path), sourceOf(path)));
    if (text.includes('<Error>')) throw new Refusal(text);
    if (step.kind === 'move') await must(gateway.s3(step.by, 'DELETE', path));
  }
}

export const s3: Client = {
  upload: ({ by, path, content }, { gateway }) => must(gateway.s3(by, 'PUT', path, {}, content)),
  async 'upload-large'({ by, path, content }, { gateway }) {
    const [id] = valuesOf((await must(gateway.s3(by, 'POST', `${path}?uploads`))).text, 'UploadId');
    await must(gateway.s3(by, 'PUT', `${path}?partNumber=1&uploadId=${id}`, {}, content));
    const part = `<Part><PartNumber>1</PartNumber><ETag>${hash('md5', content)}</ETag></Part>`;
    const body = `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`;
    await must(gateway.s3(by, 'POST', `${path}?uploadId=${id}`, {}, body));
  },
  'create-folder': ({ by, path }, { gateway }) => must(gateway.s3(by, 'PUT', path)),
  copy: transfer,
  move: transfer,
  /** If the bucket reports versioning, `rclone purge` deletes each version by its id. */
  async delete({ by, path }, site) {
    const { gateway } = site;
    const isVersioned = (await gateway.s3(by, 'GET', `${bucketOf(path)}?versioning`)).text.includes('Enabled');
    const targets =
      isFolder(path) && isVersioned
        ? versionsIn(await list(site, by, path, 'versions'), path).map((each) => `${each.path}?versionId=${each.id}`)
        : await select(site, by, path);
    for (const target of targets) await must(gateway.s3(by, 'DELETE', target));
  },
  'public-acl': ({ by, path }, { gateway }) =>
    must(gateway.s3(by, 'PUT', `${path}?acl`, { 'x-amz-acl': 'public-read' })),
  'private-acl': ({ by, path }, { gateway }) => must(gateway.s3(by, 'PUT', `${path}?acl`, { 'x-amz-acl': 'private' })),
  policy({ by, path, effect, who }, { gateway }) {
    const statement = {
      Sid: `${effect} ${who} ${path}`,
      Effect: effect,
      Principal: who === '*' ? who : { AWS: `arn:aws:iam::${who.replace(':', ':user/')}` },
      Action: who === '*' ? 's3:GetObject' : ['s3:GetObject', 's3:PutObject', 's3:DeleteObject'],
      Resource: `arn:aws:s3:::${split(path).bucket}/${split(path).name}*`,
    };
    return must(gateway.s3(by, 'PUT', `${bucketOf(path)}?policy`, {}, JSON.stringify({ Statement: [statement] })));
  },
  'remove-policy': ({ by, path }, { gateway }) => must(gateway.s3(by, 'DELETE', `${path}?policy`)),
  async 'restore-version'({ by, path, age }, site) {
    const versions = versionsIn(await list(site, by, path, 'versions'), path);
    const version = versions.filter((each) => each.path === path && each.isOldContent)[age];
    if (version === undefined) throw new Refusal('no such version');
    const source = `${sourceOf(path)['x-amz-copy-source']}?versionId=${version.id}`;
    await must(site.gateway.s3(by, 'PUT', path, { 'x-amz-copy-source': source }));
  },
};
