import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseOrigin } from '../../../src/api/client/clone-origin.ts';
import { readDiskBytes } from '../../../src/gateway/files/web/images/disk-size.ts';
import { ganetiOption, originOf, storageClassFields } from '../../../src/gateway/files/web/images/origins.ts';
import { checkImageName, saveSnapshot } from '../../../src/gateway/files/web/images/save.ts';
import { listEntries } from '../../../src/gateway/files/web/listing.ts';
import type { Session, StorageRequest } from '../../../src/object-client/protocol.ts';
import { type Site, startSite } from './site.ts';

const inBox = (name: string) => ({ account: 'demo', bucket: 'box', name });
const SNAPSHOTS = { account: 'demo', bucket: 'snapshots', name: '' };

function sessionOf({ requestAs }: Site): Session {
  const send = ({ method, resource, query, headers }: StorageRequest) =>
    requestAs('demo:anna')(
      method,
      `${resource.map(encodeURIComponent).join('/')}?${new URLSearchParams(query)}`,
      '',
      headers,
    );
  return { send } as unknown as Session;
}

function qcow2Header(diskBytes: bigint): Buffer {
  const header = Buffer.concat([Buffer.from('QFI\xfb', 'latin1')], 72);
  header.writeBigUint64BE(diskBytes, 24);
  return header;
}

describe('images in the files page', () => {
  it('are saved without a copy of the data, idempotently, and never over another file', async () => {
    const site = await startSite();
    const { cluster, store, request, names } = site;
    await store({ taken: 'text' });
    await cluster.admin.request('createVolume', { body: { name: 'vm', size: 2 ** 40, account: 'demo' } });
    await cluster.snapshot('vm', 'monday');
    const session = sessionOf(site);
    const snapshot = (await listEntries(session, [SNAPSHOTS])).entries[0]!;
    const { usedBytes } = await cluster.blockStore.status();
    await saveSnapshot(session, snapshot, inBox('base'));
    await saveSnapshot(session, snapshot, inBox('base'));
    expect((await request('HEAD', 'box/base')).headers['content-length']).toBe(2 ** 40);
    expect((await cluster.blockStore.status()).usedBytes).toBe(usedBytes);
    await expect(saveSnapshot(session, snapshot, inBox('taken'))).rejects.toThrow('already exists');
    await expect(saveSnapshot(session, { ...snapshot, etag: 'older' }, inBox('b'))).rejects.toThrow('another snapshot');
    expect(await names()).toEqual(['base', 'taken']);
  });

  it('are saved under a trimmed name, which is never that of both a file and a folder', async () => {
    const site = await startSite();
    await site.store({ 't/a.raw': 'disk', 'empty/': '', 'caf\u00e9/a.raw': 'disk' });
    const check = (typed: string) => checkImageName(sessionOf(site), inBox(''), typed);
    expect(await check(' t / b.raw ')).toBe('t/b.raw');
    expect(await check('cafe\u0301/b.raw')).toBe('caf\u00e9/b.raw');
    for (const name of ['t', 't ', 'empty', 'cafe\u0301']) await expect(check(name)).rejects.toThrow('a folder named');
    await expect(check('t/a.raw/b/c.raw')).rejects.toThrow('“t/a.raw” is a file');
    for (const name of ['', 't/', '/t', 't/../a']) await expect(check(name)).rejects.toThrow('must not be empty');
    expect(await checkImageName(sessionOf(site), { ...inBox(''), bucket: 'missing' }, 'é/a')).toBe('é/a');
  });

  it('have the size of the disk in them, whatever their name says, and no guessed one', async () => {
    const site = await startSite();
    await site.store({
      'a.raw': qcow2Header(40n << 30n),
      'b.qcow2': 'raw bytes',
      'c.gz': Buffer.from([0x1f, 0x8b, 8, 0]),
      'd.cut': Buffer.from('vhdxfile'),
      'e.empty': '',
      'f.guest': qcow2Header(1n),
    });
    const session = sessionOf(site);
    const { entries } = await listEntries(session, [inBox('')]);
    const sizes = await Promise.all(entries.map((entry) => readDiskBytes(session, entry)));
    expect(sizes).toEqual([40 * 2 ** 30, 9, null, null, 0, 72]);
    const options = [sizes[0]!, 2 ** 30 + 1, 0, null].map((bytes) => ganetiOption(inBox('a'), 'demo', bytes));
    expect(options.map((option) => /size=(\w+)/.exec(option)![1])).toEqual(['40g', '2g', '1g', 'SIZE']);
  });

  it('have an origin whose name adds no parameter', () => {
    const image = inBox(`a,account=other\\ '$(id)': "#`);
    const { parameters } = parse(storageClassFields(image, '123'));
    expect(parseOrigin(parameters.origin, undefined)).toMatchObject({ file: `/demo/box/${image.name}` });
    expect(parameters.account).toBe('123');
    expect(ganetiOption(image, 'demo', 1)).toContain(String.raw`/a\,account=other\\ '\''$(id)'\'': "#,account=demo'`);
    expect(parseOrigin(originOf({ ...SNAPSHOTS, name: 'vm@1' }), undefined)).toEqual({ snapshot: 'vm@1' });
  });
});
