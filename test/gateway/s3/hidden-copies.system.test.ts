/** Plain S3 and Swift requests that give hidden content a name. Real reads show who gets it. */
import * as sdk from '@aws-sdk/client-s3';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { SHARING_LIMITS } from '../../../src/objects/sharing/grants.ts';
import type { RequestHeaders } from '../swift/client.ts';
import { failure, s3World } from './world.ts';

const Bucket = 'bucket';
const PAY = 'bucket/docs/hr/pay';

/** Bob reads `docs`, but not `docs/hr`. The member Carl may change both. */
async function start(level = 8) {
  const world = await s3World(systemClock, { level: () => level });
  const { viaSwift, users, anna } = world;
  const findUser = users.user.bind(users);
  vi.spyOn(users, 'user').mockImplementation(async (...name) => {
    const found = await findUser(...name);
    return found && { ...found, level };
  });
  type User = Parameters<typeof viaSwift>[1];
  const swift = (method: string, path: string, headers: RequestHeaders = {}, body = '', user?: User) =>
    viaSwift({ method, path: `demo/${path}`, headers, body }, user);
  const must = async (...request: Parameters<typeof swift>) => {
    const response = await swift(...request);
    expect(response.status, String(response.body)).toBeLessThan(300);
    return response;
  };
  const share = (path: string, value: string) => must('POST', `${path}?update`, { 'x-object-sharing': value });
  const list = async (query: string) => JSON.parse(String((await must('GET', `bucket?${query}&format=json`)).body));
  await must('PUT', 'other');
  await must('POST', 'bucket', { 'x-versions-enabled': 'true' });
  for (const name of ['docs/plan', 'docs/hr/pay', 'docs/hr/old/pay']) await must('PUT', `bucket/${name}`, {}, name);
  await share('bucket/docs', 'read=other;write=demo:carl');
  await share('bucket/docs/hr', 'write=demo:carl');
  return {
    ...{ ...world, swift, must, share },
    copy: (CopySource: string, Key: string, more: Partial<sdk.CopyObjectCommandInput> = {}, client = anna) =>
      client.send(new sdk.CopyObjectCommand({ Bucket, Key, CopySource, ...more })),
    /** Returns whether Bob reads the object, which must exist. */
    async isOpen(path: string) {
      await must('HEAD', `${path}?multipart-manifest=get`);
      return (await swift('HEAD', `${path}?multipart-manifest=get`, {}, '', 'bob')).status === 200;
    },
    hiding: async (): Promise<string[]> =>
      (await list('shared')).flatMap((row: Record<string, string>) =>
        row.x_object_sharing === 'read=.none' ? row.name : [],
      ),
    /** Newest first. */
    versions: async (name: string): Promise<string[]> =>
      (await list(`versions&prefix=${name}`)).map((row: Record<string, string>) => row.version_id),
    async copyParts(Key: string, sources: readonly string[], client = anna) {
      const { UploadId } = await client.send(new sdk.CreateMultipartUploadCommand({ Bucket, Key }));
      const upload = { Bucket, Key, UploadId };
      const Parts: sdk.CompletedPart[] = [];
      for (const [place, CopySource] of sources.entries()) {
        const PartNumber = place + 1;
        const part = await client.send(new sdk.UploadPartCopyCommand({ ...upload, PartNumber, CopySource }));
        Parts.push({ PartNumber, ETag: part.CopyPartResult!.ETag });
      }
      return () => client.send(new sdk.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }));
    },
  };
}

type World = Awaited<ReturnType<typeof start>>;

const NEW = 'bucket/docs/new';
const asManifest = async ({ must }: World) => {
  await must('PUT', 'other/part', {}, 'content');
  await must('PUT', PAY, { 'x-object-manifest': 'other/part' });
};

const REQUESTS: Record<string, (world: World) => Promise<unknown>> = {
  COPY: ({ must }) => must('COPY', PAY, { destination: NEW }),
  MOVE: ({ must }) => must('MOVE', PAY, { destination: NEW }),
  'X-Copy-From with a range': ({ must }) => must('PUT', NEW, { 'x-copy-from': PAY, range: 'bytes=0-3' }),
  'X-Move-From': ({ must }) => must('PUT', NEW, { 'x-move-from': PAY }),
  'a copy with a link': ({ must }) => must('COPY', PAY, { destination: NEW, 'x-object-public': 'true' }),
  'a copy of a large object': (world) => asManifest(world).then(() => REQUESTS.COPY!(world)),
  'a copy of a manifest': (world) =>
    asManifest(world).then(() => world.must('COPY', `${PAY}?multipart-manifest=get`, { destination: NEW })),
  CopyObject: ({ copy }) => copy(PAY, 'docs/new'),
  'CopyObject with a checksum': ({ copy }) => copy(PAY, 'docs/new', { ChecksumAlgorithm: 'SHA256' }),
  'CopyObject of an old version': async ({ copy, must, versions }) => {
    await must('PUT', PAY, {}, 'newer');
    await copy(`${PAY}?versionId=${(await versions('docs/hr/pay'))[1]}`, 'docs/new');
  },
  UploadPartCopy: async ({ copyParts }) => (await copyParts('docs/new', [PAY]))(),
};

it.each(Object.entries(REQUESTS))('%s hides the new name, or below level 8 is refused', async (_, request) => {
  const world = await start();
  await request(world);
  expect([await world.isOpen(NEW), await world.hiding()]).toEqual([false, ['docs/new']]);
  const earlier = await start(7);
  await expect(request(earlier)).rejects.toThrow('more readers');
  expect((await earlier.swift('HEAD', NEW)).status).toBe(404);
});

it.each([7, 8])('a request that grants access, or has the same readers, is unchanged at level %i', async (level) => {
  const { must, copy, isOpen, hiding, carl } = await start(level);
  await must('PUT', 'other/draft');
  await copy('other/draft', 'docs/1');
  await must('COPY', PAY, { destination: 'bucket/docs/2', 'x-allow-exposure': 'true' });
  await must('COPY', PAY, { destination: 'bucket/docs/3', 'x-object-sharing': 'read=other' });
  await copy(PAY, 'docs/4', { ACL: 'public-read' });
  for (const name of '1234') expect(await isOpen(`bucket/docs/${name}`), name).toBe(true);
  await copy(PAY, 'docs/hr/twin', {}, carl);
  await copy(PAY, 'private');
  expect(await hiding()).toEqual([]);
});

it('a copied folder gets one share, and no object that was there loses a reader', async () => {
  const { copy, hiding, isOpen, must } = await start();
  await must('PUT', 'bucket/docs/team/list');
  for (const folder of ['staff', 'team'])
    await Promise.all(['old/pay', 'pay'].map((name) => copy(`bucket/docs/hr/${name}`, `docs/${folder}/${name}`)));
  expect(await hiding()).toEqual(['docs/staff/', 'docs/team/old/', 'docs/team/pay']);
  expect(await isOpen('bucket/docs/team/list')).toBe(true);
});

describe('a copy that no share can hide is refused', () => {
  const policy = (Effect: string, Resource: string) =>
    JSON.stringify({
      Version: '2012-10-17',
      Statement: [
        { Effect, Principal: { AWS: 'other' }, Action: 's3:GetObject', Resource: `arn:aws:s3:::${Resource}` },
      ],
    });
  const OPENINGS: Record<string, (world: World) => Promise<unknown>> = {
    'an ACL': ({ must }) => must('POST', 'other', { 'x-container-read': 'other' }),
    'a temporary URL key': ({ must }) => must('POST', 'other', { 'x-container-meta-temp-url-key': 'secret' }),
    'a policy': ({ anna }) =>
      anna.send(new sdk.PutBucketPolicyCommand({ Bucket: 'other', Policy: policy('Allow', 'other/*') })),
    'a share of its own': ({ share }) => share('other/x', 'read=other'),
    'objects below it': ({ must, share }) => must('PUT', 'other/x/y').then(() => share('other/x', 'read=other')),
  };

  it.each(Object.entries(OPENINGS))('at a name with %s', async (_, open) => {
    const world = await start();
    await open(world);
    expect(await failure(world.copy(PAY, 'x', { Bucket: 'other' }))).toBe('403 AccessDenied');
    expect((await world.swift('MOVE', PAY, { destination: 'other/x' })).headers['x-error-code']).toBe('move-exposes');
    await world.must('HEAD', PAY);
  });

  it('for a recipient, also for a part', async () => {
    const { copy, copyParts, carl } = await start();
    expect(await failure(copy(PAY, 'docs/new', {}, carl))).toBe('403 AccessDenied');
    expect(await failure(copyParts('docs/new', [PAY], carl))).toBe('403 AccessDenied');
  });

  it('in another account, unless its admins read the source', async () => {
    const { viaSwift, swift, share } = await start();
    await viaSwift({ method: 'PUT', path: 'other/inbox', headers: { 'x-container-write': 'demo' } }, 'bob');
    const copy = async (from: string) =>
      (await swift('COPY', from, { destination: 'inbox/x', 'destination-account': 'AUTH_other' })).status;
    expect([await copy(PAY), await copy('bucket/docs/plan')]).toEqual([409, 201]);
    await share('bucket/docs/hr', 'read=other;write=demo');
    expect(await copy(PAY)).toBe(201);
  });

  it('at the limit of shared paths', async () => {
    const { swift } = await start();
    const limit = vi.spyOn(SHARING_LIMITS, 'paths', 'get').mockReturnValue(2 as never);
    onTestFinished(() => limit.mockRestore());
    expect((await swift('COPY', PAY, { destination: NEW })).headers['x-error-code']).toBe('sharing-limit');
    expect((await swift('HEAD', NEW)).status).toBe(404);
  });

  it('but a reader whom only a Deny excludes is hidden from', async () => {
    const { anna, share, copy, isOpen } = await start();
    await share('bucket/docs/hr', 'read=other');
    await anna.send(new sdk.PutBucketPolicyCommand({ Bucket, Policy: policy('Deny', 'bucket/docs/hr/*') }));
    await copy(PAY, 'docs/new');
    expect(await isOpen(NEW)).toBe(false);
  });
});

it('a multipart upload stays hidden although its source and the share are gone at the completion', async () => {
  const { must, share, copyParts, isOpen } = await start();
  await must('PUT', 'bucket/docs/large', {}, 'x'.repeat(5 << 20));
  const complete = await copyParts('docs/new', ['bucket/docs/large', PAY]);
  await share('bucket/docs/hr', 'read=other');
  await must('DELETE', PAY);
  await complete();
  expect(await isOpen(NEW)).toBe(false);
});

it('a copy whose source moves away with its share while the data is read stores nothing', async () => {
  const { must, swift, share, objects } = await start();
  await share('bucket/docs/plan', 'read=.none');
  const commit = objects.commit.bind(objects);
  vi.spyOn(objects, 'commit').mockImplementationOnce(async (...call) => {
    await must('MOVE', 'bucket/docs/plan', { destination: 'bucket/docs/moved', 'x-keep-access': 'true' });
    return commit(...call);
  });
  expect((await swift('PUT', NEW, { 'x-copy-from': 'bucket/docs/plan', range: 'bytes=0-3' })).status).toBe(404);
});

describe('the versions of a file that was renamed, edited, renamed again and then hidden', () => {
  async function rename() {
    const world = await start();
    const { must, share, versions } = world;
    const move = (from: string, to: string) =>
      must('MOVE', `bucket/docs/${from}`, { destination: `bucket/docs/${to}`, 'x-keep-access': 'true' });
    await must('PUT', 'bucket/docs/plan', {}, 'second');
    await move('plan', 'a');
    for (const edit of '123') await must('PUT', 'bucket/docs/a', {}, edit);
    await move('a', 'b');
    await share('bucket/docs/b', 'read=.none');
    const [marker, , first] = await versions('docs/plan');
    return { ...world, marker, first };
  }

  it.each([false, true])('are copied as hidden content (deleted: %s)', async (isDeleted) => {
    const { copy, must, first, isOpen } = await rename();
    if (isDeleted) await must('DELETE', 'bucket/docs/b');
    await copy(`bucket/docs/plan?versionId=${first}`, 'docs/plan');
    expect(await isOpen('bucket/docs/plan')).toBe(false);
  });

  it('stay hidden when the marker of the first move is deleted', async () => {
    const { anna, marker, isOpen } = await rename();
    await anna.send(new sdk.DeleteObjectCommand({ Bucket, Key: 'docs/plan', VersionId: marker }));
    expect(await isOpen('bucket/docs/plan')).toBe(false);
  });
});

it('the deletion of a marker returns a file to its readers, and to no others', async () => {
  const { must, share, versions, isOpen } = await start();
  for (const name of ['later/draft', 'later/kept']) await must('PUT', `bucket/${name}`);
  const names = ['docs/plan', 'later/draft'];
  for (const name of names) await must('DELETE', `bucket/${name}`);
  await share('bucket/later', 'read=other');
  for (const name of names) await must('DELETE', `bucket/${name}?version-id=${(await versions(name))[0]}`);
  expect(await Promise.all(names.map((name) => isOpen(`bucket/${name}`)))).toEqual([true, false]);
});

it.each(['dynamic', 'static'])('a move to another bucket takes the content of a %s large object', async (kind) => {
  const { must, swift } = await start();
  await must('PUT', 'bucket/parts/1', {}, 'content');
  if (kind === 'dynamic') await must('PUT', 'bucket/large', { 'x-object-manifest': 'bucket/parts/' });
  else await must('PUT', 'bucket/large?multipart-manifest=put', {}, JSON.stringify([{ path: 'bucket/parts/1' }]));
  await must('MOVE', 'bucket/large', { destination: 'other/large' });
  await must('DELETE', 'bucket/parts/1');
  expect(String((await must('GET', 'other/large')).body)).toBe('content');
  expect((await swift('HEAD', 'bucket/large')).status).toBe(404);
});

describe('the requests of rclone over Swift', () => {
  const RCLONE = { 'user-agent': 'rclone/v1.73.3' };

  it.each([
    ['bucket_segments', { 'x-object-manifest': 'bucket_segments/first-name/' }, '', ''],
    ['other', {}, '?multipart-manifest=put', '[{"path":"other/first-name/1"}]'],
  ])(
    'open no hidden large object by its segments in %s, whatever their names',
    async (bucket, headers, query, body) => {
      const { must, swift } = await start();
      await must('PUT', 'bucket_segments');
      for (const name of ['first-name/1', 'unrelated/1']) await must('PUT', `${bucket}/${name}`, {}, 'secret');
      await must('PUT', `bucket/docs/hr/old/big${query}`, headers, body);
      const copy = async (from: string, to: string, more = {}) =>
        (await swift('COPY', `${bucket}/${from}/1`, { destination: `bucket_segments/${to}/1`, ...more })).status;
      expect([await copy('first-name', 'docs/big'), await copy('first-name', 'docs/big', RCLONE)]).toEqual([409, 403]);
      for (const to of ['docs/hr/big', 'private/big']) expect(await copy('first-name', to)).toBe(201);
      expect(await copy('unrelated', 'docs/big')).toBe(201);
      await must('PUT', 'bucket/linked', { 'x-object-public': 'true' });
      expect(await copy('first-name', 'linked/time')).toBe(409);
      expect(await copy('first-name', '', { destination: 'bucket/.file-segments/docs/big/1' })).toBe(409);
    },
  );

  it('end the share of a purged folder, whose marker they name without its slash', async () => {
    const { must, swift, share } = await start();
    await share('bucket/inbox', 'write=other');
    const upload = async () => (await swift('PUT', 'bucket/inbox/a', {}, '1', 'bob')).status;
    await swift('DELETE', 'bucket/inbox');
    expect(await upload()).toBe(201);
    for (const name of ['inbox', 'inbox/a']) await must('DELETE', `bucket/${name}`, RCLONE);
    expect(await upload()).toBe(403);
  });
});
