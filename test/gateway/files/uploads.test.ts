/** The upload queue of the files page against the real gateway, without a browser. */
import { appendFileSync, openAsBlob, statSync, utimesSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { FolderWatch } from '../../../src/gateway/files/web/folder-watch.ts';
import { digestFile } from '../../../src/gateway/files/web/uploads/digests.ts';
import { describeProblem } from '../../../src/gateway/files/web/uploads/problems.ts';
import { type Decision, MAX_UPLOADS, UploadQueue } from '../../../src/gateway/files/web/uploads/queue.ts';
import type { UploadRequest, UploadTools } from '../../../src/gateway/files/web/uploads/transfer.ts';
import type { Response, Session } from '../../../src/object-client/protocol.ts';
import { image, startGateway } from '../../object-client/support.ts';
import { send } from '../swift/client.ts';

type Fault = (request: UploadRequest, deliver: () => Promise<Response>) => Promise<Response | null>;

const BOX = { account: 'demo', bucket: 'box', name: '' };
/** The smallest file that goes by hashmap. */
const large = (text: string) => Buffer.concat([Buffer.from(text)], (1 << 20) + 1);
const SIZES = [
  ['small', (text: string) => Buffer.from(text)],
  ['large', large],
] as const;

async function setUp(user = 'demo:dora') {
  const gateway = await startGateway();
  await gateway.store({});
  const token = await gateway.users.add(user, 'owner');
  const network = { fault: ((_, deliver) => deliver()) as Fault, blocks: [] as string[] };
  const deliver = async ({ method, resource, query, headers = {}, body = new Blob([]) }: UploadRequest) => {
    const bytes = Buffer.from(body instanceof Blob ? await body.bytes() : body);
    if (method === 'POST') network.blocks.push(String(bytes));
    const path = `${resource.map(encodeURIComponent).join('/')}?${new URLSearchParams(query)}`;
    return (await send(gateway.swift, { method, path, headers, body: bytes }, token)) as Response;
  };
  const tools: UploadTools = {
    session: { account: user.split(':')[0], maxHashes: 100, info: {} } as Session,
    // As in a browser, an unreadable body is a network error.
    send: (request) => network.fault(request, () => deliver(request)).catch(() => null),
    hash: (file, { onProgress }) => digestFile({ file, readsTwice: false }, onProgress),
    pause: async () => {},
  };
  let onIdle = () => {};
  const queue: UploadQueue = new UploadQueue(tools, () => queue.count('running', 'waiting') === 0 && onIdle());
  /** Returns the state or the problem of each upload, once none is running. */
  const settle = async (action: () => void) => {
    await new Promise<void>((resolve) => {
      action();
      onIdle = resolve;
      if (queue.count('running', 'waiting') === 0) resolve();
    });
    const uploads = queue.first(100).sort((a, b) => a.id - b.id);
    return uploads.map(({ state, error }) => (state === 'failed' ? describeProblem(error) : state));
  };
  const sourceOf = ([path, content]: [string, string | Buffer | File]) => {
    const file = content instanceof Blob ? content : new File([Buffer.from(content)], path);
    return { path, bytes: file.size, open: async () => file };
  };
  return {
    ...gateway,
    network,
    queue,
    upload(files: Record<string, string | Buffer | File>, name = '') {
      const folder = { ...BOX, name };
      return settle(() => queue.add(folder, Object.entries(files).map(sourceOf), new FolderWatch(folder)));
    },
    retry: () => settle(() => queue.retry(queue.byState.failed)),
    decide: (decision: Decision) =>
      settle(() => {
        for (const each of [...queue.byState.conflict]) queue.decide(each, decision, each.existing);
      }),
    text: async (name: string) =>
      String((await gateway.request('GET', `box/${name}`)).body.subarray(0, 9)).replaceAll('\0', ''),
    openUploads: async () => JSON.parse(String((await gateway.request('GET', 'box?hashmap')).body)),
    /** Like a browser's, it becomes unreadable when the file changes. */
    open: async (name: string) =>
      Object.assign(await openAsBlob(gateway.path(name)), {
        lastModified: statSync(gateway.path(name)).mtimeMs,
      }) as File,
  };
}

/** Loses the response of the first commit. */
function loseCommit(meanwhile: () => Promise<unknown>): Fault {
  let isLost = false;
  return async (_, deliver) => {
    const response = await deliver();
    if (response.status !== 201 || isLost) return response;
    isLost = true;
    await meanwhile();
    return null;
  };
}

describe.each(SIZES)('the upload of a %s file', (_, content) => {
  it('asks before it replaces, unless the content is the same', async () => {
    const { store, upload, decide, text, names } = await setUp();
    await store({ 'a.tar.gz': content('old'), 'a (2).tar.gz': 'taken', same: content('same') });
    expect(await upload({ 'a.tar.gz': content('new'), same: content('same') })).toEqual(['conflict', 'unchanged']);
    expect(await decide('keep-both')).toEqual(['stored', 'unchanged']);
    expect(await Promise.all((await names()).map(text))).toEqual(['taken', 'new', 'old', 'same']);
    for (const [decision, expected] of [
      ['skip', 'old'],
      ['replace', 'new'],
    ] as const) {
      await upload({ 'a.tar.gz': content('new') });
      await decide(decision);
      expect(await text('a.tar.gz')).toBe(expected);
    }
  });

  it('asks again after a change that the user has not seen', async () => {
    const { store, upload, decide, text, network } = await setUp();
    await store({ a: 'first' });
    await upload({ a: content('mine') });
    await store({ a: 'second' });
    expect([await decide('replace'), await text('a')]).toEqual([['conflict'], 'second']);
    network.fault = async ({ method }, deliver) => (method === 'PUT' ? store({ a: 'third' }).then(deliver) : deliver());
    expect([await decide('replace'), await text('a')]).toEqual([['conflict'], 'third']);
  });

  it('recognizes its own commit after a lost response, and never repeats it over a later change', async () => {
    const { store, upload, decide, text, network } = await setUp();
    network.fault = loseCommit(async () => {});
    expect(await upload({ a: content('mine') })).toEqual(['unchanged']);
    network.fault = loseCommit(() => store({ b: 'later' }));
    expect([await upload({ b: content('mine') }), await text('b')]).toEqual([['conflict'], 'later']);
    network.fault = loseCommit(() => store({ b: 'latest' }));
    expect([await decide('replace'), await text('b')]).toEqual([['conflict'], 'latest']);
  });

  it('does not repeat a replacement after another user has restored the old content, even within a second', async () => {
    const { store, upload, decide, text, network } = await setUp();
    const secondMs = Math.ceil(Date.now() / 1000) * 1000;
    const wallMs = vi.spyOn(systemClock, 'wallMs').mockReturnValue(secondMs);
    onTestFinished(() => wallMs.mockRestore());
    await store({ a: 'old' });
    await upload({ a: content('mine') });
    wallMs.mockReturnValue(secondMs + 1);
    network.fault = loseCommit(() => store({ a: 'old' }));
    expect([await decide('replace'), await text('a')]).toEqual([['conflict'], 'old']);
  });

  it('stores the same metadata as sync', async () => {
    const { request, write, path, sync, upload, decide, open } = await setUp();
    const old = { 'x-object-meta-os': 'debian', 'x-object-meta-sha256': 'stale', 'content-encoding': 'gzip' };
    for (const name of ['a.txt', 'b.txt']) await request('PUT', `box/${name}`, 'old', old);
    write({ file: content('new') });
    utimesSync(path('file'), 1e9, 1e9);
    await sync('file', 'object:/demo/box/a.txt');
    await upload({ 'b.txt': await open('file') });
    await decide('replace');
    const metadataOf = async (name: string) =>
      Object.entries((await request('HEAD', `box/${name}`)).headers)
        .filter(([key]) => /meta|^content|etag/.test(key) && !key.endsWith('-permissions'))
        .sort();
    expect(await metadataOf('b.txt')).toEqual(await metadataOf('a.txt'));
    expect(await metadataOf('b.txt')).toContainEqual(['x-object-meta-os', 'debian']);
  });

  it('stores nothing if the file changes', async () => {
    const { write, path, upload, open, network, names, openUploads } = await setUp();
    write({ file: content('text') });
    network.fault = ({ body }, deliver) => {
      if (body instanceof Blob) appendFileSync(path('file'), 'more');
      return deliver();
    };
    expect(await upload({ a: await open('file') })).toEqual([expect.stringContaining('has changed')]);
    // Firefox sends the new bytes instead of failing.
    network.fault = (request, deliver) => {
      if (request.body instanceof Blob) Object.assign(request, { body: new Blob(['TEXT']) });
      return deliver();
    };
    expect(await upload({ a: content('text') })).toEqual([expect.stringContaining('has changed')]);
    expect([await names(), await openUploads()]).toEqual([[], []]);
  });

  it('reaches a folder that another account shares for writing, and no other', async () => {
    const { request, upload, decide, text } = await setUp('third:eve');
    await request('POST', 'box/inbox?update', '', { 'x-object-sharing': 'write=third' });
    const refusal = 'You may not upload to this folder.';
    expect(await upload({ 'inbox/a': content('one'), b: content('one') })).toEqual(['stored', refusal]);
    await upload({ 'inbox/a': content('two') });
    await decide('replace');
    expect(await text('inbox/a')).toBe('two');
  });

  it('does not replace what the user may write but not read', async () => {
    const { request, store, upload, decide, text, names } = await setUp('third:eve');
    await store({ a: 'hidden' });
    await request('POST', 'box', '', { 'x-container-write': 'third' });
    expect([await upload({ a: content('one') }), await decide('replace')]).toEqual([['conflict'], ['conflict']]);
    await decide('keep-both');
    expect(await Promise.all((await names()).map(text))).toEqual(['hidden', 'one']);
  });

  it('reports a full quota, stores what fits, and can be retried', async () => {
    const { request, upload, retry } = await setUp();
    await request('POST', 'box', '', { 'x-container-meta-quota-bytes': '3' });
    expect(await upload({ a: content('too long'), b: 'ok' })).toEqual([expect.stringContaining('quota'), 'stored']);
    await request('POST', 'box', '', { 'x-container-meta-quota-bytes': '' });
    expect(await retry()).toEqual(['stored', 'stored']);
  });
});

describe('the upload queue', () => {
  it('resumes after an outage, and sends only changed blocks', async () => {
    const { upload, retry, decide, network, request } = await setUp();
    let posts = 0;
    network.fault = async ({ method }, deliver) => (method === 'POST' && posts++ > 0 ? null : deliver());
    expect(await upload({ a: image('one', 'two') })).toEqual([expect.stringContaining('cannot be reached')]);
    network.fault = (_, deliver) => deliver();
    expect(await retry()).toEqual(['stored']);
    await upload({ a: image('one', 'new') });
    await decide('replace');
    expect(network.blocks).toEqual(['one', 'two', 'new']);
    expect((await request('GET', 'box/a')).body.equals(image('one', 'new'))).toBe(true);
  });

  it('frees the blocks of a cancelled upload, and reports a commit that the cancellation has missed', async () => {
    const { upload, queue, network, names, openUploads } = await setUp();
    network.fault = ({ body }, deliver) => deliver().finally(() => body instanceof Blob && queue.cancel());
    expect(await upload({ a: large('a') })).toEqual(['cancelled']);
    expect(await upload({ b: 'b' })).toEqual(['stored']);
    expect([await names(), await openUploads()]).toEqual([['b'], []]);
    network.fault = loseCommit(async () => queue.cancel());
    expect(await upload({ c: 'c' })).toEqual([expect.stringContaining('may have stored')]);
  });

  it('does not try each waiting file while the server is unreachable', async () => {
    const { upload, retry, network } = await setUp();
    const tried = new Set();
    network.fault = async ({ resource }) => tried.add(resource[2]) && null;
    await upload(Object.fromEntries([...'abcdefgh'].map((name) => [name, name])));
    expect(tried.size).toBe(4);
    network.fault = (_, deliver) => deliver();
    expect(await retry()).toEqual(Array(8).fill('stored'));
  });

  it('relies on a condition that refuses a malformed time', async () => {
    const { store, request } = await setUp();
    await store({ a: 'old' });
    for (const time of ['', 'undefined', 'Infinity'])
      expect((await request('PUT', 'box/a', 'new', { 'x-if-timestamp': time })).status).toBe(400);
  });

  it('refuses too many files', async () => {
    const { queue } = await setUp();
    expect(() => queue.add(BOX, Array(MAX_UPLOADS + 1))).toThrow('at most 100,000');
  });

  it('detects a change by a second pass where the browser does not report it', async () => {
    for (const later of ['old', 'new', 'ol', 'older']) {
      const file = Object.assign(new Blob(['old']), { stream: () => new Blob([...later]).stream() });
      const digests = await digestFile({ file, readsTwice: true }, () => {});
      expect(digests !== null, later).toBe(later === 'old');
    }
  });
});

describe('an upload into a folder', () => {
  const GONE = expect.stringContaining('The folder “old” is no longer there');

  it('does not bring the folder back after a rename, and resumes in the new one', async () => {
    const { store, request, upload, retry, network, names } = await setUp();
    await store({ 'old/first': 'text' });
    network.fault = async ({ method }, deliver) => {
      if (method === 'POST') await request('MOVE', 'box/old/first', '', { destination: 'box/new/first' });
      return deliver();
    };
    expect(await upload({ disk: large('disk') }, 'old/')).toEqual([GONE]);
    expect(await retry()).toEqual([GONE]);
    expect(await upload({ small: 'text', 'empty/': '' }, 'old/')).toEqual([GONE, GONE, GONE]);
    expect(await names()).toEqual(['new/first']);
    expect((await upload({ disk: large('disk') }, 'new/')).at(-1)).toBe('stored');
    expect(network.blocks).toHaveLength(1);
  });

  it('accepts one that is empty, or only shared, and checks it once for many small files', async () => {
    const { store, request, upload, network } = await setUp();
    await store({ 'empty/': '' });
    await request('POST', 'box/shared?update', '', { 'x-object-sharing': 'read=*' });
    expect(await upload({ a: large('a') }, 'empty/')).toEqual(['stored']);
    expect(await upload({ a: large('a') }, 'shared/')).toEqual(['stored']);
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    let listings = 0;
    network.fault = ({ method }, deliver) => {
      if (method === 'GET') listings++;
      return deliver();
    };
    const states = await upload(Object.fromEntries(Array.from({ length: 20 }, (_, index) => [index, 'x'])), 'empty/');
    expect(new Set(states)).toEqual(new Set(['stored']));
    // Each of the four parallel uploads may begin with a check.
    expect(listings).toBeLessThanOrEqual(4);
  });
});
