import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseOrigin } from '../../../src/api/client/clone-origin.ts';
import { ganetiOption, originOf, storageClassFields } from '../../../src/gateway/files/web/images/origins.ts';
import { saveSnapshot } from '../../../src/gateway/files/web/images/save.ts';
import { listEntries } from '../../../src/gateway/files/web/listing.ts';
import type { Session, StorageRequest } from '../../../src/object-client/protocol.ts';
import { startSite } from './site.ts';

const inBox = (name: string) => ({ account: 'demo', bucket: 'box', name });
const SNAPSHOTS = { account: 'demo', bucket: 'snapshots', name: '' };

describe('images in the files page', () => {
  it('are saved without a copy of the data, idempotently, and never over another file', async () => {
    const { cluster, store, requestAs, request, names } = await startSite();
    await store({ taken: 'text' });
    await cluster.admin.request('createVolume', { body: { name: 'vm', size: 2 ** 40, account: 'demo' } });
    await cluster.snapshot('vm', 'monday');
    const send = ({ method, resource, query, headers }: StorageRequest) =>
      requestAs('demo:anna')(method, `${resource.join('/')}?${new URLSearchParams(query)}`, '', headers);
    const session = { send } as unknown as Session;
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

  it('have an origin whose name adds no parameter', () => {
    const image = inBox(`a,account=other\\ '$(id)': "#`);
    const { parameters } = parse(storageClassFields(image, '123'));
    expect(parseOrigin(parameters.origin, undefined)).toMatchObject({ file: `/demo/box/${image.name}` });
    expect(parameters.account).toBe('123');
    expect(ganetiOption(image, 'demo', 1)).toContain(String.raw`/a\,account=other\\ '\''$(id)'\'': "#,account=demo'`);
    expect(parseOrigin(originOf({ ...SNAPSHOTS, name: 'vm@1' }), undefined)).toEqual({ snapshot: 'vm@1' });
  });
});
