import { expect, it, onTestFinished, vi } from 'vitest';
import { SEARCH_LIMITS } from '../../../../src/gateway/swift/search.ts';
import { startListeners } from './listeners.ts';

const NAMES = ['Café/', 'Café/a', 'Café/cafe/CAFE.txt', 'Café/z', 'd/1', 'd/2', 'd/3', 'd/4', 'd/my cafe\u0301', 'e'];
const FOUND = ['Café/', 'Café/cafe/', 'Café/cafe/CAFE.txt', 'd/my cafe\u0301'];

async function startSearch() {
  const site = await startListeners();
  for (const name of NAMES) await site.put(name);
  async function pages(query: string, user = site.anna): Promise<string[][]> {
    const all: string[][] = [];
    for (let marker: string | null = ''; marker !== null; ) {
      const response = await site.call('GET', `/v1/AUTH_demo/b?${query}&marker=${marker}`, user);
      all.push(((await response.json()) as { name: string; subdir?: string }[]).map((row) => row.subdir ?? row.name));
      marker = response.headers.get('x-next-marker');
    }
    return all;
  }
  return { ...site, pages };
}

it('finds each file and folder once, with any page size, and only within shares', async () => {
  const { pages, addUser, share } = await startSearch();
  for (const limit of [1, 2, 3, 1000]) expect((await pages(`search=cafe&limit=${limit}`)).flat()).toEqual(FOUND);
  expect(await pages('search=cafe&prefix=Café/')).toEqual([FOUND.slice(1, 3)]);
  const bob = await addUser('other:bob');
  await share('d/', 'read=other');
  expect(await pages('search=cafe', bob)).toEqual([FOUND.slice(3)]);
});

it('scans a bounded number of names in each request', async () => {
  const { pages } = await startSearch();
  const limits = { ...SEARCH_LIMITS };
  onTestFinished(() => void Object.assign(SEARCH_LIMITS, limits));
  Object.assign(SEARCH_LIMITS, { scannedNames: 4, rows: 2 });
  expect(await pages('search=my')).toEqual([[], [], FOUND.slice(3)]);
});

it("shows a file's own time only to its readers", async () => {
  const { put, call, objects } = await startListeners();
  for (const name of ['a', 'b']) await put(name, '', { 'x-object-meta-mtime': '12.5' });
  const look = vi.spyOn(objects, 'look');
  expect(await (await call('GET', '/v1/AUTH_demo/b?times')).json()).toMatchObject(Array(2).fill({ mtime: '12.5' }));
  expect(look).toHaveBeenCalledOnce();
  const denial = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::b/b' };
  const text = JSON.stringify({ Statement: [denial] });
  await objects.changeConfiguration({ account: 'demo', container: 'b', kind: 'policy', text });
  const rows = (await (await call('GET', '/v1/AUTH_demo/b?times')).json()) as { mtime?: string }[];
  expect(rows.map(({ mtime }) => mtime)).toEqual(['12.5', undefined]);
});
