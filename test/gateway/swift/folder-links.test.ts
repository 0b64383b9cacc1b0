import { describe, expect, it } from 'vitest';
import { SHARING_LIMITS } from '../../../src/objects/index.ts';
import { tallyEntry } from '../../../src/objects/sharing/records.ts';
import { BOX, newSharers } from './sharers.ts';

const BUCKET = { account: 'demo', container: 'box' };
const MARKER = { 'content-type': 'application/directory' };

async function linkedFolder(names: readonly string[], path = 'pub') {
  const world = await newSharers(names);
  const url = await world.publish(path, 'folder');
  /** Follows the pages of a listing. */
  async function visible(folder = '', limit = 2): Promise<string[]> {
    const all: string[] = [];
    for (let marker: string | null = ''; marker !== null; ) {
      const query: string = `format=json&limit=${limit}&marker=${encodeURIComponent(marker)}`;
      const page = JSON.parse((await world.fetch(`${url}/${folder}?${query}`)).text);
      for (const { name, subdir } of page.entries) all.push(name ?? subdir);
      marker = page.next_marker;
      if (marker !== null) expect(marker).toBe(all.at(-1));
    }
    return all;
  }
  const statuses = (...paths: string[]) =>
    Promise.all(paths.map(async (each) => (await world.fetch(`${url}/${each}`)).status));
  return { ...world, url, visible, statuses };
}

describe('the link of a folder', () => {
  it.each(['pub', 'pub/'])('at %s lists and serves only what is below it', async (path) => {
    const names = ['pub', 'pub/a', 'pub/b/x', 'pub/b/y', 'pub/c', 'pub/d/', 'pub/e', 'pub0', 'public/x'];
    const { url, fetch, visible, statuses, must, share } = await linkedFolder(names, path);
    for (const same of ['pub', 'pub/']) await share(same, 'read=other');
    for (const limit of [1, 2, 5]) expect(await visible('', limit)).toEqual(['a', 'b/', 'c', 'd/', 'e']);
    expect([await visible('b/'), await visible('d/')]).toEqual([['x', 'y'], []]);
    expect((await fetch(`${url}/b/x?hashmap`)).text).toBe('pub/b/x');
    expect((await fetch(url)).text).not.toMatch(/demo|box/);
    const outside = ['../pub0', '%2e%2e%2fpub0', '../', 'none/', '%00', '%ff', 'x'.repeat(5000)];
    expect(await statuses(...outside)).toEqual(outside.map(() => 404));
    expect(await statuses('?limit=0', '?limit=1001', '?marker=%00')).toEqual([400, 400, 400]);
    await must(`POST ${BOX}/${path}?update`, { 'x-object-public': 'false' });
    expect(await statuses('', 'a')).toEqual([404, 404]);
  });

  it('hides what has a share of its own, also after a deletion or the loss of its recipient', async () => {
    const world = await linkedFolder(['pub/a', 'pub/file', 'pub/deep/secret/x', 'pub/team/x']);
    const { must, share, visible, statuses, objects } = world;
    await must(`PUT ${BOX}/pub/team`, MARKER);
    await share('pub/file', 'read=third');
    await share('pub/deep/secret', 'read=.none');
    await share('pub/team/', 'read=other');
    await world.publish('pub/a');
    const inner = await world.publish('pub/team', 'folder');
    await must(`DELETE ${BOX}/pub/file`);
    await must(`PUT ${BOX}/pub/file`);
    await objects.revokeGrantee({ account: 'other', user: null });
    expect(await visible()).toEqual(['a']);
    const hidden = ['file', 'deep/', 'deep/secret/', 'deep/secret/x', 'team', 'team/', 'team/x'];
    expect(await statuses(...hidden)).toEqual(hidden.map(() => 404));
    expect((await world.fetch(`${inner}/x`)).status).toBe(200);
  });

  it('obeys a Deny of reading or listing', async () => {
    const { objects, visible, statuses } = await linkedFolder(['pub/a', 'pub/b.key', 'pub/c/x', 'pub/d/x', 'pub/e']);
    const deny = (Action: string, resource: string, more = {}) => ({
      Effect: 'Deny',
      Principal: '*',
      Action,
      Resource: `arn:aws:s3:::${resource}`,
      ...more,
    });
    const Statement = [
      deny('s3:GetObject', 'box/*.key'),
      deny('s3:GetObject', 'box/pub/c/*'),
      deny('s3:ListBucket', 'box', { Condition: { StringLike: { 's3:prefix': 'pub/d/*' } } }),
    ];
    await objects.changeConfiguration({
      ...BUCKET,
      kind: 'policy',
      text: JSON.stringify({ Version: '2012-10-17', Statement }),
    });
    expect(await visible('', 1)).toEqual(['a', 'e']);
    expect(await statuses('a', 'b.key', 'c/x', 'd/')).toEqual([200, 404, 404, 404]);
  });

  it('escapes odd names, and omits those that would leave the folder', async () => {
    const odd = ['"><img src=x>', '#?%&', '\\..\\x', 'javascript:x', 'α\u202egpj.exe'];
    const names = [...odd, '..', '../x', './x'].map((name) => `pub/${encodeURIComponent(name)}`);
    const { url, fetch, visible, statuses } = await linkedFolder(names);
    expect([await visible(), await statuses('..%2Fx')]).toEqual([odd, [404]]);
    for (const base of [url, `${url}/`]) {
      const { text } = await fetch(base);
      expect(text).not.toMatch(/<img|\u202e/);
      const pages = Array.from(text.matchAll(/<td><a href="([^"]*)"/g), ([, href]) => fetch(new URL(href!, base).href));
      const served = (await Promise.all(pages)).map(
        (page) => `${String(page.headers['content-disposition']).split(';')[0]} ${page.text}`,
      );
      expect(served).toEqual(names.slice(0, odd.length).flatMap((name) => [`inline ${name}`, `attachment ${name}`]));
    }
  });

  it('shows a browser the same page for a hidden file, a missing one and a wrong token', async () => {
    const { url, fetch, share } = await linkedFolder(['pub/secret']);
    await share('pub/secret', 'read=.none');
    const visit = async (target: string) => (await fetch(target, { headers: { accept: 'text/html,*/*' } })).text;
    const page = await visit(`${url}/secret`);
    expect(page).toContain('<h1>This link does not work');
    expect([await visit(`${url}/missing`), await visit(`${url}0`)]).toEqual([page, page]);
  });

  it("serves segments outside the folder only for an owner's manifest, and hidden ones for none", async () => {
    const { as, share, statuses } = await linkedFolder(['pub/open/1', 'pub/team/1', 'outside/1']);
    for (const name of ['pub', 'pub/team', 'outside']) await share(name, 'write=other');
    for (const [user, folder, status] of [
      ['bob', 'pub/open', 200],
      ['bob', 'pub/team', 409],
      ['bob', 'outside', 409],
      ['anna', 'pub/team', 409],
      ['anna', 'outside', 200],
    ] as const) {
      const manifest = JSON.stringify([{ path: `/box/${folder}/1` }]);
      expect((await as(user, `PUT ${BOX}/pub/static?multipart-manifest=put`, {}, manifest)).status).toBe(201);
      expect((await as(user, `PUT ${BOX}/pub/dynamic`, { 'x-object-manifest': `box/${folder}/` })).status).toBe(201);
      expect(await statuses('static', 'dynamic'), `${user} ${folder}`).toEqual([status, status]);
    }
  });

  it.each(['pub/parts/', 'pu'])('does not disclose the size of a hidden segment below %s', async (prefix) => {
    const { must, share, fetch, url } = await linkedFolder(['pub/parts/1', 'pub/parts/2']);
    await must(`PUT ${BOX}/pub/dynamic`, { 'x-object-manifest': `box/${prefix}` });
    const status = async () => (await fetch(`${url}/dynamic`, { method: 'HEAD' })).status;
    expect(await status()).toBe(200);
    await share('pub/parts/2', 'read=.none');
    expect(await status()).toBe(409);
  });

  it('never arises from the link of an object, and outlives its marker', async () => {
    const { must, publish, fetch } = await newSharers(['pub', 'pub/a']);
    const ofObject = await publish('pub');
    await must(`PUT ${BOX}/pub`, MARKER);
    expect([(await fetch(ofObject)).text, (await fetch(`${ofObject}/a`)).status]).toEqual(['', 404]);
    const ofFolder = await publish('pub', 'folder');
    await must(`DELETE ${BOX}/pub`);
    expect([(await fetch(`${ofFolder}/a`)).status, (await fetch(`${ofObject}/a`)).status]).toEqual([200, 404]);
  });
});

describe('the expiry of a link', () => {
  it.each([
    ['a/x', 'true', ''],
    ['a', 'folder', '/x'],
  ])('to %s changes only on request, and is final', async (name, kind, below) => {
    const { publish, fetch, clock, must, sharingKeys } = await newSharers(['a/x']);
    const url = await publish(name, `${kind}; expires-after=5`);
    const statuses = async () => [(await fetch(url)).status, (await fetch(url + below)).status];
    expect(await publish(name, `${kind}; expires-after=never`)).toBe(url);
    clock.advance(10_000);
    expect([await publish(name, `${kind}; expires-after=10`), await publish(name, kind)]).toEqual([url, url]);
    clock.advance(9999);
    expect(await statuses()).toEqual([200, 200]);
    clock.advance(1);
    expect(await statuses()).toEqual([404, 404]);
    expect(String((await must(`GET ${BOX}?public&format=json`)).body)).toContain(
      new Date(clock.wallMs()).toISOString(),
    );
    expect((await fetch(await publish(name, `${kind}; expires-after=60`))).status).toBe(200);
    expect([await statuses(), sharingKeys().filter((key) => key.startsWith('y')).length]).toEqual([[404, 404], 1]);
  });

  it('frees its place in a bucket that is at the limit', async () => {
    const { publish, clock, table } = await newSharers(['a', 'b']);
    await publish('a', 'true; expires-after=1');
    const full = tallyEntry(BUCKET, { count: SHARING_LIMITS.paths, modifiedAtMs: 0, revision: 9 });
    await table.change([], () => ({ result: null, put: [full], remove: [] }));
    await expect(publish('b')).rejects.toThrow('limits');
    clock.advance(1000);
    await publish('b');
  });

  it('is refused, and never dropped, if it is invalid', async () => {
    const { publish, sharingKeys } = await newSharers(['a']);
    for (const value of ['true; expires-after=0', 'true; expires=1', 'false; expires-after=1'])
      await expect(publish('a', value)).rejects.toThrow('400');
    expect(sharingKeys()).toEqual([]);
  });
});
