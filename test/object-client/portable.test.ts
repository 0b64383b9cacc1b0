/** The logic that the files page shares with the CLI, bundled for a browser and run without the globals of Node. */
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { build } from 'esbuild';
import { expect, it } from 'vitest';
import { parseLocation } from '../../src/object-client/location.ts';
import { withSession } from '../../src/object-client/session.ts';
import { startGateway } from './support.ts';

const MODULES = [
  'objects/change',
  'objects/list',
  'objects/trash',
  'groups',
  'responses',
  'shares',
  'share-listing',
  'keys',
];
const at = (path: string) => parseLocation(`object:/demo/box/${path}`);

it('shares, moves, deletes and restores a folder', async () => {
  const contents = MODULES.map((name) => `export * from './${name}.ts';`).join('');
  const stdin = { contents, resolveDir: join(import.meta.dirname, '../../src/object-client') };
  const { outputFiles } = await build({ stdin, bundle: true, write: false, platform: 'browser', globalName: 'client' });
  const { text } = outputFiles[0]!;
  expect(text).not.toMatch(/\bBuffer\b/);
  const client = runInNewContext(`${text}; client`, { TextEncoder, TextDecoder, crypto });
  const { store, sessionOf, names } = await startGateway();
  await store({ 'a/é': '1' });
  await withSession(sessionOf(), async (session) => {
    await new client.Trash(session, at('')).setRetention(86_400, true);
    await client.changeShare(session, at('a/'), { read: ['other'], write: [] });
    await client.copyObjects(session, at('a'), at('b'), { isMove: true });
    expect((await client.listShares(session)).shared).toMatchObject([{ path: 'object:/demo/box/b/' }]);
    expect(await client.removeObjects(session, at('b'), { isRecursive: true })).toBe(1);
    await new client.Trash(session, at('b')).restore({ isRecursive: true });
    const missing = client.listObjects(session, parseLocation('object:/demo/none'));
    expect(await missing.catch(client.gatewayCodeOf)).toBe('no-container');
  });
  expect(await names()).toEqual(['b/é']);
});
